.PHONY: help test race lint conform kafka ci release full fuzz stress bench deb image linux-binary

arch = $(shell go env GOHOSTARCH)
binary = bin/kcoord-linux-$(arch)

help:
	@sed -n 's/^\([a-z]*\):.*## /\1\t/p' Makefile | expand -t 10

test: ## Run the tests that need only Go
	go test ./...

race: ## Run the core's tests with the race detector
	STEPS=race .ci/release

lint: ## Run gofmt, go vet and golangci-lint
	STEPS='gofmt|vet|lint' .ci/run

conform: ## Compare kcoord's responses with Kafka's recorded ones
	go test -tags kafka ./test/clients/conform

kafka: ## Run the tests with real brokers and clients
	STEPS=kafka .ci/run

ci: ## Run everything that must pass before a commit lands
	.ci/run

release: ## Check one commit before a release; nothing else may run
	.ci/release

full: ## Run the other long tests, for MINUTES if that is set
	.ci/full

fuzz: ## Run each fuzz target for FUZZTIME (60s)
	scripts/fuzz.sh

stress: ## Repeat the tests of PACKAGES, to find flaky ones
	scripts/stress.sh 30 $(or $(PACKAGES),./...)

bench: ## Measure kcoord beside Kafka; nothing else may run
	go run ./test/bench all

deb: linux-binary ## Build the package kcoord.deb for this machine
	scripts/package-linux.sh "$$($(binary) version | cut -d ' ' -f 2)" $(binary) kcoord.deb

image: linux-binary ## Build the container image kcoord:dev for this machine, as kcoord.tar
	CGO_ENABLED=0 go run ./packaging/image -binaries bin -arch $(arch) -tag kcoord:dev -o kcoord.tar

# Unlike a release, this build has no -trimpath, so it reuses the packages that `go install` has compiled.
linux-binary:
	CGO_ENABLED=0 GOOS=linux GOARCH=$(arch) go build -ldflags '-s -w' -o $(binary) ./cmd/kcoord
