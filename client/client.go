// Package client is the former import path of the Go package for applications.
//
// Deprecated: Import github.com/kcoord/kcoord/api/client, which has the same names.
package client

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/client"
)

// ConsumerGroupMetadata is [client.ConsumerGroupMetadata].
type ConsumerGroupMetadata = client.ConsumerGroupMetadata

// Transactions is [client.Transactions].
type Transactions = client.Transactions

// Both import paths share their errors.
var (
	ErrNoMember         = client.ErrNoMember
	ErrNotTransactional = client.ErrNotTransactional
)

// MetadataOf calls [client.MetadataOf].
func MetadataOf(consumer *kgo.Client) (ConsumerGroupMetadata, error) {
	return client.MetadataOf(consumer)
}

// NewTransactions calls [client.NewTransactions].
func NewTransactions(conn grpc.ClientConnInterface) *Transactions {
	return client.NewTransactions(conn)
}
