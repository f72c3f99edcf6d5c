// Package pidbox answers Celery's remote control: `celery inspect`, `celery control`, revoke,
// and monitors such as Flower. The answers have the shapes of Celery's own worker, and come
// while all worker processes are busy.
package pidbox
