import jakarta.servlet.ServletException;
import jakarta.servlet.http.*;
import java.io.*;
import java.lang.reflect.*;
import java.util.*;

/** An ordinary servlet that knows nothing of Node. Each path changes the session, and the response shows it. */
public class Shop extends HttpServlet {
  enum Size { SMALL, LARGE }

  record Item(String name, long cents, Size size) implements Serializable {}

  record Greeter(String text) implements InvocationHandler, Serializable {
    public Object invoke(Object proxy, Method method, Object[] args) { return text; }
  }

  /** Only Java can read it, because its fields come after several other values. */
  static class Odd implements Serializable {
    /** Its first byte could also begin a string. */
    long a = 0x74ffL << 48, b;
    private void writeObject(ObjectOutputStream out) throws IOException {
      for (int count = 0; count < 4; count++) out.writeObject("");
      out.defaultWriteObject();
    }
  }

  @Override
  protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
    String value = request.getParameter("value");
    switch (request.getServletPath()) {
      case "/set" -> request.getSession().setAttribute(request.getParameter("name"), value);
      case "/count" -> {
        HttpSession session = request.getSession();
        session.setAttribute("visits", session.getAttribute("visits") == null ? 1 : (Integer) session.getAttribute("visits") + 1);
      }
      case "/upload" -> {
        request.getSession().setAttribute("upload", value);
        response.flushBuffer();
        request.getInputStream().readAllBytes();
      }
      case "/samples" -> samples().forEach(request.getSession()::setAttribute);
      case "/odd" -> request.getSession().setAttribute("odd", new Odd());
      case "/idle" -> request.getSession().setMaxInactiveInterval(Integer.parseInt(value));
      case "/rename" -> request.changeSessionId();
      case "/login" -> {
        request.getSession();
        request.login("ann", "password-of-ann");
      }
      case "/logout" -> request.logout();
      case "/end" -> request.getSession().invalidate();
      default -> {}
    }
    response.setContentType("text/plain; charset=utf-8");
    HttpSession session = request.getSession(false);
    if (session == null) return;
    PrintWriter out = response.getWriter();
    out.println("_idle=" + session.getMaxInactiveInterval());
    if (request.getRemoteUser() != null) out.println("_user=" + request.getRemoteUser() + (request.isUserInRole("buyer") ? " buyer" : ""));
    for (String name : Collections.list(session.getAttributeNames())) {
      if (!name.startsWith("tribeline.")) out.println(name + "=" + show(session.getAttribute(name)));
    }
  }

  static Map<String, Object> samples() {
    return Map.of(
      "userId", 7L,
      "since", new Date(1000),
      "sizes", new HashMap<>(Map.of("short", (short) 1, "float", 0.5f, "ids", new ArrayList<>(List.of(1L)))),
      "cart", new ArrayList<>(List.of(new Item("tea", 250, Size.LARGE))),
      "proxy", Proxy.newProxyInstance(Shop.class.getClassLoader(), new Class<?>[] { Runnable.class }, new Greeter("hello")));
  }

  /** With the classes of numbers. */
  static String show(Object value) {
    if (value instanceof Number) return value.getClass().getSimpleName() + " " + value;
    if (value instanceof Date date) return "Date " + date.getTime();
    if (value instanceof byte[] bytes) return "bytes " + Arrays.toString(bytes);
    if (value instanceof List<?> list) return list.stream().map(Shop::show).toList().toString();
    if (value instanceof Map<?, ?> map) return map.keySet().stream().map(key -> show(key) + ": " + show(map.get(key))).sorted().toList().toString();
    return String.valueOf(value);
  }
}
