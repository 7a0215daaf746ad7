// Package datafolder reads and writes the small files that describe a data folder. It also restores a data folder from a backup.
// The subpackage backup defines the format of a backup.
//
// Of the other folders in cmd/internal, it may import config and usererror.
package datafolder
