// Package history has the events that kcoord remembers about groups and transactional ids, and their stored form.
package history
