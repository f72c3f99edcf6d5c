# Linters are enabled one by one, so that a new release of golangci-lint adds none unexpectedly.
# Rules about the layout, such as imports, go statements and sizes, are in internal/test/archtest.
version: "2"

run:
  go: "1.26"

linters:
  default: none
  enable:
    # Likely bugs.
    - bodyclose # an HTTP body that is not closed keeps its connection
    - contextcheck # a context that is dropped on the way
    - copyloopvar
    - errcheck
    - errname # ErrX for values, XError for types
    - errorlint # == and type assertions on wrapped errors
    - exhaustive # a switch that forgets a state
    - fatcontext # contexts that grow in a loop
    - govet
    - ineffassign
    - nolintlint # every nolint has a linter and a reason
    - staticcheck
    - unused
    - wastedassign
    # Style.
    - depguard
    - forbidigo
    - intrange
    - modernize # the language of go.mod's Go version
    - revive
    - sloglint
    - thelper # t.Helper, and helpers that start with t
    - unconvert
    - usetesting # t.Context, t.TempDir, t.Setenv
    # testifylint is not needed, because depguard forbids assertion libraries.

  settings:
    depguard:
      rules:
        everywhere:
          files: ["$all"]
          deny:
            - {pkg: github.com/stretchr/testify, desc: "compare with cmp.Diff and say got and want"}
            - {pkg: github.com/pkg/errors, desc: "use fmt.Errorf with %w"}
            - {pkg: io/ioutil, desc: "use io and os"}
            - {pkg: math/rand$, desc: "use math/rand/v2"}
            - {pkg: github.com/asynkron/protoactor-go/router, desc: "data races in its own tests"}
            - {pkg: github.com/asynkron/protoactor-go/remote, desc: "no authentication"}
            - {pkg: github.com/asynkron/protoactor-go/cluster, desc: "alpha"}
        libraries:
          files: ["$all", "!$test"]
          deny:
            - {pkg: log$, desc: "take a *slog.Logger in the options"}
            - {pkg: testing$, desc: "a test package in a binary; internal/test/testenv, internal/test/deduptest, internal/test/storetest, internal/test/brokertest and magnetest are for tests"}

    errcheck:
      # Errors of cleanup calls, which nobody could handle.
      exclude-functions:
        - (net.Conn).Close
        - (net.Listener).Close
        - (io.Closer).Close
        - (io.ReadCloser).Close
        - (*os.File).Close
        - (*database/sql.Conn).Close
        - (*database/sql.Rows).Close
        - (*net.UnixListener).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - os.RemoveAll

    exhaustive:
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^fmt\.Print', msg: "return the text, write to an io.Writer, or log"}
        - {pattern: '^time\.Sleep$', msg: "wait for the event itself; in tests use testing/synctest"}
        - {pattern: '^time\.Tick$', msg: "use time.NewTicker and stop it"}
        - {pattern: '^(http\.(Get|Post|PostForm|Head|DefaultClient)|http\.ListenAndServe)$', msg: "no default client, no server without timeouts"}
        - {pattern: '^actor\.(Bounded|BoundedDropping)$', msg: "a full one spins a core"}
        - {pattern: '^actor\.(NewExponentialBackoffStrategy|WithGuardian)$', msg: "supervisor restarts and stops"}

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter

    sloglint:
      no-global: all # the logger comes with the options
      no-mixed-args: true
      static-msg: true
      key-naming-case: snake

    staticcheck:
      # ST: revive has these. QF: rewrites that are a matter of taste.
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1001, -QF1008]

    thelper: # do not treat function literals as helpers, and allow the name t for a testing.TB
      test: {begin: false}
      benchmark: {begin: false}
      fuzz: {begin: false}
      tb: {begin: false, name: false}

  exclusions:
    generated: strict
    rules:
      # Programs and examples may print to the terminal.
      - path: ^(cmd|bench|examples|scripts|tools|test/(chaos|surface))/
        linters: [forbidigo]
        text: fmt\.Print
      - path: _test\.go$ # examples, and test binaries that talk to their parent
        linters: [forbidigo]
        text: fmt\.Print
      - path: _test\.go$ # internal/test/archtest checks that tests sleep only under synctest
        linters: [forbidigo]
        text: time\.Sleep
      # The introductory examples use the default logger to stay short.
      - path: ^examples/(go-events|go-first|go-web|go-worker|shop)/
        linters: [depguard, sloglint]
        text: (import 'log'|default logger)
      # Test helpers.
      - path: ^(internal/test/(testenv|instance|browser|deduptest|storetest|brokertest)|magnetest)/
        linters: [depguard]
        text: testing
      # A constant block that one comment explains is documented.
      - linters: [revive]
        text: "exported: exported (const|var) .* should have comment"
      # A command is documented by its Short and Long help.
      - path: ^cmd/magne-actors/internal/
        linters: [revive]
        text: "exported: exported function New.*Cmd should have comment"
      # "ErrX: what it says" is a good comment for an error.
      - linters: [revive]
        text: "exported: comment on exported (const|var) .* should be of the form"
      - path: _test\.go$
        linters: [errcheck, contextcheck, revive, exhaustive]
      - path: ^(bench|examples|scripts|tools|internal/test/storetest|test/(chaos|surface))/
        linters: [contextcheck]
      # These functions take a t but are not helpers: the bodies of datadriven tests, functions in a
      # table, and the conformance suite.
      - linters: [thelper]
        source: '(datadriven\.|: +func\(t )'
      - linters: [thelper]
        path: ^internal/test/brokertest/

formatters:
  enable: [gofumpt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/magne-actors/magne-actors]
  exclusions:
    generated: strict
    paths: [testdata]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
