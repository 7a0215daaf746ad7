package ssl

import (
	"bytes"
	"cmp"
	"crypto/cipher"
	"crypto/des"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/youmark/pkcs8"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// pemBoundary matches the BEGIN and END lines of a PEM block. pemBlocks adds line breaks around them, because values in
// properties files have none.
var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// pemBlocks returns the blocks whose type has the suffix. It refuses damaged blocks, because a file that is still being
// written must not replace a complete one.
func pemBlocks(text, suffix string) (blocks []*pem.Block, err error) {
	text = textfile.Decode([]byte(text))
	rest := []byte(pemBoundary.ReplaceAllString(text, "\n$1\n"))
	for range strings.Count(text, "-----BEGIN ") {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, errors.New("a PEM block is damaged or incomplete: copy it again")
		}
		if strings.HasSuffix(block.Type, suffix) {
			blocks = append(blocks, block)
		}
	}
	return blocks, nil
}

func pemCertificates(text string) ([]*x509.Certificate, error) {
	blocks, err := pemBlocks(text, "CERTIFICATE")
	if len(blocks) == 0 {
		return nil, cmp.Or(err, errors.New("there is no certificate: use PEM, PKCS12 or JKS format"))
	}
	var all [][]byte
	for _, b := range blocks {
		all = append(all, b.Bytes)
	}
	return parseCertificates(all)
}

func (s Settings) pemKey(text string) (any, error) {
	blocks, err := pemBlocks(text, "PRIVATE KEY")
	if len(blocks) != 1 {
		return nil, cmp.Or(err, s.errorf("there are %d private keys: put one in the key store, $keystore.key or $key.location", len(blocks)))
	}
	block := blocks[0]
	if block.Type != "ENCRYPTED PRIVATE KEY" && block.Headers["DEK-Info"] == "" {
		return parseKey(block.Bytes)
	}
	if s.KeyPassword == "" {
		return nil, s.errorf("the key is encrypted: set $key.password")
	}
	if err := checkIterations(block.Bytes, 0); err != nil {
		return nil, err
	}
	key, err := decryptKey(block, s.KeyPassword)
	if err != nil {
		return nil, s.errorf("the key cannot be decrypted: check $key.password, or convert the key with openssl pkcs8 -topk8 -v2 aes256")
	}
	return key, nil
}

func parseKey(der []byte) (any, error) {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return nil, errors.New("the private key is not supported: use RSA, ECDSA or Ed25519")
}

// tripleDES identifies PBE-SHA1-3DES. Most encrypted keys for Kafka use it, because Kafka cannot read PBES2 with older
// versions of Java. Package pkcs8 reads only PBES2.
var tripleDES = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3}

// passwordParameters are the parameters of PBE-SHA1-3DES.
type passwordParameters struct {
	Salt       []byte
	Iterations int
}

func decryptKey(block *pem.Block, password string) (any, error) {
	if block.Headers["DEK-Info"] != "" {
		der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // openssl 1 writes such keys
		if err != nil {
			return nil, err
		}
		return parseKey(der)
	}
	var key struct {
		Algorithm struct {
			ID         asn1.ObjectIdentifier
			Parameters passwordParameters
		}
		Data []byte
	}
	if _, err := asn1.Unmarshal(block.Bytes, &key); err != nil || !key.Algorithm.ID.Equal(tripleDES) {
		return pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
	}
	der, err := key.Algorithm.Parameters.decrypt(password, key.Data)
	if err != nil {
		return nil, err
	}
	return x509.ParsePKCS8PrivateKey(der) // the parser ignores the cipher's padding
}

// decrypt overwrites data with the plain text and its padding, and returns it.
func (p passwordParameters) decrypt(password string, data []byte) ([]byte, error) {
	const forKey, forIV = 1, 2
	c, err := des.NewTripleDESCipher(p.derive(password, forKey, 3*des.BlockSize))
	if err != nil {
		return nil, err
	}
	cipher.NewCBCDecrypter(c, p.derive(password, forIV, des.BlockSize)).CryptBlocks(data, data)
	return data, nil
}

// derive returns n bytes as described in RFC 7292, appendix B.2.
func (p passwordParameters) derive(password string, purpose byte, n int) []byte {
	const size = sha1.BlockSize
	fill := func(b []byte) []byte { return bytes.Repeat(b, size)[:(len(b)+size-1)/size*size] }
	var wide, out []byte
	for _, c := range utf16.Encode([]rune(password + "\x00")) {
		wide = binary.BigEndian.AppendUint16(wide, c)
	}
	input := slices.Concat(fill([]byte{purpose}), fill(p.Salt), fill(wide))
	for len(out) < n {
		sum := sha1.Sum(input)
		for range p.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		for block := range slices.Chunk(input[size:], size) {
			for i, carry := size-1, 1; i >= 0; i, carry = i-1, carry>>8 {
				carry += int(block[i]) + int(sum[i%len(sum)])
				block[i] = byte(carry)
			}
		}
	}
	return out[:n]
}
