package setupcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/admin/doctor"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestDoctorTriesEachAddress, and shows no password.
func TestDoctorTriesEachAddress(t *testing.T) {
	address, err := testenv.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "magne.yaml")
	text := `{version: 1, broker: {urls: ["amqp://a:hunter2@ADDRESS/one", "amqp://b:hunter2@ADDRESS/two"]}, pools: {p: {tasks: {t: {builtin: echo}}}}}`
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "ADDRESS", address)), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errOut bytes.Buffer
	e := &term.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errOut, Output: term.Choice{Word: "json"}}
	cmd := NewDoctorCmd(e)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"-c", file})
	code := e.Report(cmd.ExecuteContext(t.Context()))
	if code != exit.CodeUnreachable || strings.Contains(out.String()+errOut.String(), "hunter2") {
		t.Fatalf("exit status %d, want %d:\n%s%s", code, exit.CodeUnreachable, &out, &errOut)
	}
	var d diagnosis
	if err := json.Unmarshal(out.Bytes(), &d); err != nil {
		t.Fatal(err)
	}
	refused := 0
	for _, f := range d.Findings {
		if f.Check == "reachable" && f.Severity == doctor.Error && strings.Contains(f.What, "refused") && f.Path == "broker.urls" {
			refused++
		}
	}
	if refused != 2 {
		t.Errorf("%d addresses refused, want 2:\n%s", refused, &out)
	}
}
