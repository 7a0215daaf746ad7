// Package model has no code. The packages below it have the types and rules that several layers share: names, owners, the
// member check, features, clients and the history's events.
//
// They know neither disks nor networks. Of the other folders in internal, it may import codec and text.
package model
