// Package server puts the parts of a running kcoord together: storage, the coordinator, the listeners and the metrics.
// It opens storage, coordinator and listeners in this order, and closes them in reverse.
package server
