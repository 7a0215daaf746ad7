// Package downgrades has no code. The packages below it decide whether a change of the brokers' features or release is safe.
//
// Both the server and the commands use this folder. Of the other folders in cmd/internal, it may import none.
package downgrades
