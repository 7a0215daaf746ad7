// Command image builds kcoord's container image without a container engine:
//
//	go run ./packaging/image -o kcoord.tar
//	podman load -i kcoord.tar      # or skopeo, crane
//
// The file is a tar of an OCI image layout for amd64 and arm64. The image contains only the binary, root certificates,
// an empty data folder and /tmp. It runs as an unprivileged user. The same source and toolchain produce the same
// bytes.
//
// `docker load` needs a file with one architecture: use -arch, as `make image` does.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	out := flag.String("o", "kcoord.tar", "output file")
	archs := flag.String("arch", "amd64,arm64", "comma-separated architectures")
	tag := flag.String("tag", "kcoord:latest", "name of the image after loading it")
	from := flag.String("binaries", "", "folder with the files kcoord-linux-ARCH; by default they are built")
	flag.Parse()
	if err := run(*out, *tag, *from, strings.Split(*archs, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(out, tag, from string, archs []string) (err error) {
	dir, err := os.MkdirTemp("", "kcoord-image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	binaries := map[string]string{}
	for _, arch := range archs {
		binaries[arch] = filepath.Join(cmp.Or(from, dir), "kcoord-linux-"+arch)
		if from != "" {
			continue
		}
		if err := build(arch, binaries[arch]); err != nil {
			return err
		}
	}
	index, err := assemble(binaries, tag)
	if err != nil {
		return err
	}
	if err := write(index, out); err != nil {
		return err
	}
	listed, err := index.IndexManifest()
	if err != nil {
		return err
	}
	fmt.Printf("%s  %s\n", out, listed.Manifests[0].Digest) // the digest that a registry shows
	return nil
}

// build compiles kcoord reproducibly: the result does not depend on the time or the folder of the build.
func build(arch, to string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -buildid=", "-o", to, "github.com/kcoord/kcoord/cmd/kcoord")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build for %s: %w: %s", arch, err, output)
	}
	return nil
}
