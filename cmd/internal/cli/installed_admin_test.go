package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAdminOfInstalledSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "kcoord.yaml")
	if got, err := adminIn(file); got != DefaultAdmin || err != nil {
		t.Errorf("without a file, the address is %s", got)
	}
	for text, want := range map[string]string{
		"admin: 127.0.0.1:9194\n":                          "127.0.0.1:9194",
		"admin: 0.0.0.0:9194\r\n":                          "127.0.0.1:9194",
		"admin: 127.0.0.1:9194\nproperties: /no/such/file": "127.0.0.1:9194",
		"admin: 127.0.0.1:0\n":                             DefaultAdmin,
		"upstream: 127.0.0.1:9092\n":                       DefaultAdmin,
		"admin: 127.0.0.1:9194\nlog.level: [x":             "",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := adminIn(file); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}
