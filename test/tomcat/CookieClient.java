import java.net.CookieHandler;
import java.net.CookieManager;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;

/** Gets the URLs with one cookie jar, and prints each body. The first argument names the client. */
public class CookieClient {
  public static void main(String[] args) throws Exception {
    var jar = new CookieManager();
    CookieHandler.setDefault(jar);
    var client = HttpClient.newBuilder().cookieHandler(jar).build();
    for (int at = 1; at < args.length; at++) {
      var uri = URI.create(args[at]);
      System.out.println(args[0].equals("HttpClient")
          ? client.send(HttpRequest.newBuilder(uri).build(), BodyHandlers.ofString()).body()
          : new String(uri.toURL().openStream().readAllBytes()));
    }
  }
}
