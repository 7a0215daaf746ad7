// Package alerts has no code. Its file tests.yaml checks docs/alerts.yaml with promtool.
//
// Of the other folders in test, it may import none.
package alerts
