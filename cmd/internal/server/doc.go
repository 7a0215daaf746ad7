// Package server puts the parts of a running kcoord together: storage, the coordinator, the listeners and the metrics.
// It opens storage, coordinator and listeners in this order, and closes them in reverse.
//
// The packages below it belong to the running process: its log, its memory, its HTTP port, and its own requests. Of the other
// folders in cmd/internal, it may import cli, config, datafolder, downgrades, extras, health and usererror.
package server
