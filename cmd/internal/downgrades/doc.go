// Package downgrades has no code. The packages below it decide whether a change of the brokers' features or release is safe.
//
// Both the server and the commands use these packages. They may not import any other folder in cmd/internal.
package downgrades
