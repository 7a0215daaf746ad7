version: "2"

run:
  timeout: 10m

linters:
  default: none
  enable:
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - misspell
    - nilerr
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
  settings:
    depguard:
      rules:
        one-of-each:
          deny:
            - pkg: log$
              desc: use zerolog
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w
            - pkg: github.com/stretchr/testify
              desc: compare with if in tests
            - pkg: math/rand$
              desc: use crypto/rand for ids, and math/rand/v2 in tests
    errcheck:
      exclude-functions:
        - (*bufio.Writer).WriteString # Flush returns its error
        - (*github.com/cockroachdb/pebble/v2.Batch).Close
        - (*github.com/cockroachdb/pebble/v2.Iterator).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (io.Closer).Close
        - (*os.File).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    govet:
      enable-all: true
      disable:
        - fieldalignment
        - shadow
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-return
        - name: error-strings
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unused-parameter
        - name: var-declaration
    staticcheck:
      checks: ["all", "-ST1003", "-QF1001", "-QF1008"]
  exclusions:
    generated: strict
    rules:
      - path: internal/codec/recordgen/ # a tool for go generate, not part of kcoord
        linters: [depguard]
      - path: _test\.go
        linters: [errcheck]
      - path: _test\.go
        text: unused-parameter|error-return

formatters:
  enable:
    - gofmt
  exclusions:
    generated: strict
