// Package state contains the hard state of groups: what a replay of the log restores. Only Apply changes it. The result
// is the same whether a record was just written or comes from the log after a crash.
//
// The records of consumer groups are kept as bytes, with the kind KindOther. The codec checks that they can be decoded.
package state
