// Package ssl turns Kafka's ssl.* settings into TLS connections. All listeners and clients of kcoord use it.
//
// Stores contains a key store and a trust store. Each handshake uses the content that was loaded last, so Reload
// affects only new connections. Sessions are never resumed: a resumed session would keep the identity of another
// client, or a certificate that is no longer trusted.
//
// A listener should admit the same clients as a broker with the same settings. So it ignores the dates of a trusted authority,
// and checks what a client's key is meant for, as Java does. Stores.Differences names what remains.
//
// A client's TLS connection ends at kcoord. An Issuer signs a short-lived certificate with the client's subject for
// the connection to the broker, so that the broker applies its own principal mapping and ACLs.
package ssl
