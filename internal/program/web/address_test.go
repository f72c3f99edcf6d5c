package web

import "testing"

func TestInstancesThatStartTogetherGetDifferentWebAddresses(t *testing.T) {
	const firstPort = 19671
	first, release := ReserveAddress(t.Context(), firstPort)
	defer release()
	second, release := ReserveAddress(t.Context(), firstPort)
	defer release()
	if first == second {
		t.Errorf("both got %s, want different addresses", first)
	}
}
