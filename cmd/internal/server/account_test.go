package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

func TestPasswordFollowsItsFile(t *testing.T) {
	t.Parallel()
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "kcoord", "right")))
	t.Cleanup(broker.Close)
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("username", "kcoord")
	write("password", "outdated")
	write("kcoord.yaml", "properties: account.properties")
	write("account.properties", "config.providers=dir\nconfig.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n"+
		"upstream.sasl.username=${dir:"+dir+":username}\nupstream.sasl.password=${dir:"+dir+":password}\n")
	n := addNode(t, nil, "config="+filepath.Join(dir, "kcoord.yaml")+" upstream.security.protocol=SASL_PLAINTEXT upstream.sasl.mechanism=PLAIN upstream="+broker.ListenAddrs()[0])
	await := func(text string) {
		t.Helper()
		eventually(t, func() error { return n.logs(text) })
	}

	write("password", "")
	await("so the account keeps its previous secret")
	write("password", "right\n")
	await("a broker has accepted the account's new password")
	write("username", "other")
	write("password", "of the other user")
	await("have changed too: restart kcoord")
}
