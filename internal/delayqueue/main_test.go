package delayqueue_test

import (
	"os"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m).Run()) }
