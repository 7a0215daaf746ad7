package rig

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// KDC is MIT's Kerberos server for the realm KCOORD.TEST.
type KDC struct {
	*Process
	JVMOption string // leads a JVM to this KDC

	t T
}

const krb5Conf = `[libdefaults]
default_realm = KCOORD.TEST
dns_lookup_kdc = false
dns_lookup_realm = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
udp_preference_limit = 1
[realms]
KCOORD.TEST = {
  kdc = %[1]s
  kdc_listen = ""
  kdc_tcp_listen = %[1]s
  database_name = %[2]s/database
  key_stash_file = %[2]s/stash
}
[logging]
default = STDERR
`

// StartKDC starts a KDC, and sets the variables that lead the test and its processes to it. It needs Debian's krb5-kdc,
// krb5-admin-server and krb5-user.
func StartKDC(t testing.TB) *KDC {
	t.Helper()
	dir, address := t.TempDir(), freeport.Address()
	conf := filepath.Join(dir, "krb5.conf")
	Check(t, os.WriteFile(conf, fmt.Appendf(nil, krb5Conf, address, dir), 0o600))
	t.Setenv("KRB5_CONFIG", conf)
	t.Setenv("KRB5_KDC_PROFILE", os.DevNull)
	t.Setenv("KRB5CCNAME", "FILE:"+filepath.Join(dir, "tickets"))
	k := &KDC{JVMOption: "-Djava.security.krb5.conf=" + conf, t: t}
	k.Run("kdb5_util", "create", "-s", "-P", "a-password")
	k.Process = Background(t, "the KDC", exec.Command("krb5kdc", "-n"))
	Retry(t, "the KDC", func() error {
		nc, err := net.Dial("tcp", address)
		if err == nil {
			nc.Close()
		}
		return err
	})
	return k
}

// Add creates a principal, and returns the path of its keytab. The flags are those of kadmin's addprinc.
func (k *KDC) Add(principal string, flags ...string) (keytab string) {
	k.t.Helper()
	keytab = filepath.Join(k.t.TempDir(), "keytab")
	k.Run("kadmin.local", append(append([]string{"addprinc", "-randkey", "+requires_preauth"}, flags...), principal)...)
	k.Run("kadmin.local", "ktadd", "-norandkey", "-k", keytab, principal)
	return keytab
}

// Run runs one of MIT's tools, such as kinit.
func (k *KDC) Run(program string, args ...string) {
	k.t.Helper()
	Output(k.t, exec.CommandContext(k.t.Context(), program, args...))
}
