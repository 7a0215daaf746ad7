package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ChartDir returns the folder of the Helm chart.
func ChartDir(t T) string {
	t.Helper()
	dir, err := filepath.Abs(InRepository(t, "packaging/helm/kcoord"))
	Check(t, err)
	return dir
}

// Helm runs the helm on PATH, and returns its stdout. The error contains its output. It ignores the user's environment,
// so it knows no cluster unless args have --kubeconfig.
func Helm(t T, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "helm", args...)
	cmd.Env, cmd.Stderr = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + os.DevNull}, &stderr
	endWithParent(cmd)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w: %s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

// RenderChart returns the objects of a release. args are flags of helm template, such as --set.
func RenderChart(t T, release, namespace string, args ...string) []Manifest {
	t.Helper()
	out, err := Helm(t, append([]string{"template", release, ChartDir(t), "--namespace", namespace}, args...)...)
	Check(t, err)
	return ParseManifests(t, []byte(out))
}

// Manifest is a Kubernetes object.
type Manifest struct {
	Kind, Name string
	node       yaml.Node
}

// Decode decodes the object into a map, or into a struct with yaml tags.
func (m Manifest) Decode(t T, into any) {
	t.Helper()
	Check(t, m.node.Decode(into))
}

// ParseManifests returns the objects in a YAML stream.
func ParseManifests(t T, text []byte) (all []Manifest) {
	t.Helper()
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var m Manifest
		err := decoder.Decode(&m.node)
		if errors.Is(err, io.EOF) {
			return all
		}
		Check(t, err)
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		m.Decode(t, &head)
		m.Kind, m.Name = head.Kind, head.Metadata.Name
		if m.Kind != "" {
			all = append(all, m)
		}
	}
}
