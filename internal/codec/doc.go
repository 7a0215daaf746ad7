// Package codec has no code. The packages below it turn records into bytes and back, and generate the codecs of Kafka's
// records.
//
// Of the other folders in internal, it may import none.
package codec
