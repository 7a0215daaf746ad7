// Package apipage runs the commands of docs/coordinator/api.md and examples/python/README.md against `kcoord dev`, and compares
// their output. It also checks examples/python with ruff and mypy. The tests need the build tag apipage, grpcurl, jq and Python.
package apipage
