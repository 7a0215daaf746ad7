package ssl

import (
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// Anonymous is Kafka's principal for a client without an identity.
const Anonymous = "User:ANONYMOUS"

// keywords maps the object identifiers of a subject's attributes to their names in RFC 2253. Go's pkix.Name.String is no
// substitute, because it has names for a different set of attributes than Java.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is one part of a certificate's subject. encoding/asn1 treats a type as an ASN.1 SET only if its name ends in SET.
type attributeSET []attribute

// Principal returns the name that Kafka gives a certificate's owner by default, such as "User:CN=alice,O=Example".
// For nil, it returns Anonymous.
func Principal(cert *x509.Certificate) string {
	if cert == nil {
		return Anonymous
	}
	var subject []attributeSET
	if _, err := asn1.Unmarshal(cert.RawSubject, &subject); err != nil {
		return fmt.Sprintf("User:#%x", cert.RawSubject)
	}
	var parts []string
	for _, set := range slices.Backward(subject) {
		var attributes []string
		for _, a := range set {
			attributes = append(attributes, a.String())
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return "User:" + strings.Join(parts, ",")
}

func (a attribute) String() string {
	var value string
	keyword := keywords[a.Type.String()]
	if _, err := asn1.Unmarshal(a.Value.FullBytes, &value); err != nil || keyword == "" {
		return fmt.Sprintf("%s=#%x", cmp.Or(keyword, a.Type.String()), a.Value.FullBytes)
	}
	first, end := len(value)-len(strings.TrimLeft(value, " \r")), len(strings.TrimRight(value, " \r"))
	text := []byte(keyword + "=")
	for i, c := range []byte(value) {
		switch {
		case c == 0:
			text = append(text, `\00`...)
		case i < first || i >= end || strings.IndexByte(`,=+<>#;"\`, c) >= 0:
			text = append(text, '\\', c)
		default:
			text = append(text, c)
		}
	}
	return string(text)
}
