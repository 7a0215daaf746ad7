// Package faults has no code. The suites below it check what happens when processes, disks and networks fail, and under a long load.
//
// Of the other folders in test, it may import helpers.
package faults
