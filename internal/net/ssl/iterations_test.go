package ssl_test

import (
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

func TestLimitOfIterations(t *testing.T) {
	t.Chdir("testdata")
	for s, want := range map[ssl.Settings]string{
		{KeystoreLocation: "slow.p12"}:                                 "limit of 5000000 iterations",
		{TruststoreLocation: "slow.p12"}:                               "limit of 5000000 iterations",
		{KeystoreLocation: "leaf.crt", KeyLocation: "slow-scrypt.key"}: "limit of 1048576",
		{KeystoreLocation: "leaf.crt", KeyLocation: "scrypt.key"}:      "",
	} {
		s.KeystorePassword, s.KeyPassword, s.TruststorePassword = storePassword, keyPassword, storePassword
		_, err := ssl.Open(s)
		checkError(t, err, want)
	}
}
