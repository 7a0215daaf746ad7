// Package text has no code. The packages below it read the text that people write, and format the text that they read.
//
// Of the other folders in internal, it may import none.
package text
