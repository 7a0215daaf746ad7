// Package datafolder reads and writes the small files that describe a data folder.
//
// It also restores a folder from a backup, whose format is in the package below it. Of the other folders in cmd/internal, it
// may import config and usererror.
package datafolder
