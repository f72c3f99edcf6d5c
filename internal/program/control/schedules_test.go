package control

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

func TestAnInstanceWithoutTheEndpointOffersNoSchedules(t *testing.T) {
	server := httptest.NewServer(http.NewServeMux())
	defer server.Close()
	_, err := Client{Address: server.URL, Token: "token"}.Schedules(t.Context(), fleet.ScheduleQuery{}, 1)
	if !errors.Is(err, ErrNotOffered) {
		t.Errorf("got %v, want %v", err, ErrNotOffered)
	}
}
