// Package downgrades has no code. The packages below it decide whether a change of the brokers' features or release is safe.
//
// The server and the commands share them. Of the other folders in cmd/internal, it may import none.
package downgrades
