// Uploads FILE to URL with Java's own client, which asks for HTTP/2 by `Upgrade: h2c`. Arguments: URL AUTHORIZATION FILE.
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

public class Upload {
    public static void main(String[] arguments) throws Exception {
        var form = List.of(
            "--boundary\r\nContent-Disposition: form-data; name=\"image\"; filename=\"cat.jpg\"\r\n\r\n".getBytes(),
            Files.readAllBytes(Path.of(arguments[2])),
            "\r\n--boundary--\r\n".getBytes());
        var request = HttpRequest.newBuilder(URI.create(arguments[0]))
            .header("Authorization", arguments[1])
            .header("Content-Type", "multipart/form-data; boundary=boundary")
            .POST(HttpRequest.BodyPublishers.ofByteArrays(form))
            .build();
        System.out.println(HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString()).body());
    }
}
