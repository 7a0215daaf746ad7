// Package server puts the parts of a running kcoord together: storage, the coordinator, the listeners and the metrics.
package server
