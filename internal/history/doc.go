// Package history has the events that kcoord remembers about groups and transactional ids, and their stored form. A Habit
// selects the commits that get an event.
package history
