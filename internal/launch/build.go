package launch

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

const command = "github.com/kcoord/kcoord/cmd/kcoord"

// Build writes kcoord's executable to a file. It uses go run because that keeps the executable in Go's build cache,
// unlike go build. So the tests of all packages link kcoord only once.
//
// Build looks at kcoord's source files, so that go test does not reuse a cached result after one of them has changed.
// This works only if Build is called within a test: go test does not notice which files TestMain looks at.
func Build(file string) error {
	list, err := exec.Command("go", "list", "-deps", "-f",
		`{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`, command).Output()
	if err != nil {
		return fmt.Errorf("listing kcoord's source: %w", err)
	}
	for source := range strings.FieldsSeq(string(list)) {
		if _, err := os.Stat(source); err != nil {
			return err
		}
	}
	if out, err := exec.Command("go", "run", "-exec", "cp", command, file).CombinedOutput(); err != nil {
		return fmt.Errorf("building kcoord: %w: %s", err, out)
	}
	return nil
}
