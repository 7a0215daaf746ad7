// Package source has no code. The suites below it check the repository itself: its imports, its scripts, its pages, and its promises to earlier releases.
//
// Of the other folders in test, it may import helpers.
package source
