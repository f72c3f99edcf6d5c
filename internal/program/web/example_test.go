package web_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/magne-actors/magne-actors/internal/program/web"
)

// A Gate with a token asks a stranger to sign in, and the page behind it is not asked at all.
func ExampleGate() {
	gate := &web.Gate{Address: "localhost:8080", Token: "0123456789abcdef"}
	answer := httptest.NewRecorder()
	gate.Before(web.New(web.Options{})).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, gate.URL(), nil))
	fmt.Println(gate.URL(), http.StatusText(answer.Code))
	// Output: http://localhost:8080/ui/ Unauthorized
}
