// Package diskspace measures the disk of a data folder, and keeps a reserve on it.
//
// Pebble needs space to start, to delete and to compact. So commits stop while the reserve is still left. A file holds the
// reserve, so that other programs cannot take it. If a write finds no space, the file shrinks by what that write needs. It
// grows again as soon as there is space.
//
// The available space is the free space plus the size of that file. It alone decides the Level.
//
// The reserve consists of 16 units. A unit is the size of a memtable, and pebble's other sizes follow from it. So the
// reserve is enough for a flush and a compaction, also on a small disk.
//
// Of the other folders in internal, it may import wait.
package diskspace
