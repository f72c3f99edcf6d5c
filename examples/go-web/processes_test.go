package main

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) {
	if os.Getenv("GO_WEB") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestEachStart: the first request after each start has its job run. -count 10 makes a hundred.
// Unlike main_test.go this is nothing to copy: it uses helpers of this repository.
func TestEachStart(t *testing.T) {
	data := t.TempDir()
	for range 10 {
		address, cmd := instance.FreeAddress(t), exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "GO_WEB=1", "ADDR="+address, "DATA="+data)
		p := instance.Follow(t, cmd)
		ask(t, "POST", "http://"+address+"/mails?to=ada", http.StatusAccepted)
		p.Says("mail sent")
		instance.Contains(t, ask(t, "GET", "http://"+address+"/metrics", http.StatusOK), `pool="mails"`)
		p.Stop()
	}
}

// ask returns the first answer that there is.
func ask(t *testing.T, method, url string, want int) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	var body []byte
	testenv.Eventually(t, "it listens", func() (bool, any) {
		answer, err := (&http.Client{Timeout: testenv.Timeout}).Do(request)
		if err != nil {
			return false, err
		}
		defer answer.Body.Close()
		if body, err = io.ReadAll(answer.Body); err != nil || answer.StatusCode != want {
			t.Errorf("%s: got %s, %q, %v, want %d", url, answer.Status, body, err, want)
		}
		return true, nil
	})
	return string(body)
}
