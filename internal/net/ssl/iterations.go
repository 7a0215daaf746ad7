package ssl

import (
	"encoding/asn1"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// An encrypted file specifies how much work it takes to derive its key from the password. The libraries accept any amount, so
// these constants limit it.
const (
	maxIterations = 5_000_000 // as in Java's key stores
	maxScryptCost = 1 << 20   // N * r * p, which takes up to 128 MiB
	maxDERDepth   = 32
)

// certificateBag is the object identifier that precedes a certificate in a PKCS12 store.
var certificateBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}

// checkIterations fails if a PKCS12 store or an encrypted PKCS8 key demands too much work to derive its key. In each encryption
// scheme, the cost parameters follow the salt, which is an octet string. So checkIterations checks the numbers after each octet
// string. It does not report damaged data, because the decoders do that.
func checkIterations(der []byte, depth int) error {
	for len(der) > 0 && depth < maxDERDepth {
		value, rest, ok := cutValue(der)
		if !ok || isCertificateBag(value) {
			break
		}
		if value.Tag == asn1.TagOctetString {
			if err := checkNumbers(rest); err != nil {
				return err
			}
		}
		if value.IsCompound || value.Tag == asn1.TagOctetString { // PKCS12 wraps its parts in octet strings
			if err := checkIterations(value.Bytes, depth+1); err != nil {
				return err
			}
		}
		der = rest
	}
	return nil
}

// cutValue splits the first ASN.1 value off der. It returns false if der does not begin with a valid value.
func cutValue(der []byte) (value asn1.RawValue, rest []byte, ok bool) {
	rest, err := asn1.Unmarshal(der, &value)
	return value, rest, err == nil
}

func isCertificateBag(value asn1.RawValue) bool {
	var id asn1.ObjectIdentifier
	_, err := asn1.Unmarshal(value.FullBytes, &id)
	return err == nil && id.Equal(certificateBag)
}

// checkNumbers limits the cost of deriving a key from a password. der has the integers that follow the salt. The first one is the
// number of iterations. Only scrypt has three cost parameters: N, r and p.
func checkNumbers(der []byte) error {
	var n [3]int64
	for i := range n {
		der, _ = asn1.Unmarshal(der, &n[i]) // a missing number stays 0
	}
	switch {
	case float64(n[0])*float64(n[1])*float64(n[2]) > maxScryptCost:
		return textfile.Exceeded("scrypt's N * r * p is above the limit of %d", maxScryptCost)
	case n[0] > maxIterations:
		return textfile.Exceeded("the password needs more than the limit of %d iterations", maxIterations)
	}
	return nil
}
