package e2e_test

import (
	"os"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestMain(m *testing.M) { os.Exit(instance.Main(m)) }
