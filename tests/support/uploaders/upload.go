// Uploads FILE to URL with Go's own client. Arguments: URL AUTHORIZATION FILE.
package main

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	must(must(form.CreateFormFile("image", "cat.jpg")).Write(must(os.ReadFile(os.Args[3]))))
	form.Close()
	request := must(http.NewRequest("POST", os.Args[1], &body))
	request.Header.Set("Authorization", os.Args[2])
	request.Header.Set("Content-Type", form.FormDataContentType())
	must(io.Copy(os.Stdout, must(http.DefaultClient.Do(request)).Body))
}
