import jakarta.servlet.ServletException;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.lang.reflect.Field;
import org.apache.catalina.Manager;
import org.apache.catalina.connector.Request;
import org.apache.catalina.ha.session.DeltaSession;

/** The servlet that http-load.ts expects. `/fill` adds sessions of 1 KiB, and answers with the number of all. */
public class Counter extends HttpServlet {
  @Override
  protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
    String path = request.getServletPath();
    if (path.equals("/fill")) {
      response.getWriter().print(fill(managerOf(request), Integer.parseInt(request.getQueryString())));
      return;
    }
    HttpSession session = request.getSession();
    if (path.equals("/begin")) session.setAttribute("n", 0);
    if (path.equals("/write")) session.setAttribute("n", (Integer) session.getAttribute("n") + 1);
    response.getWriter().print("{\"n\":" + session.getAttribute("n") + "}");
  }

  static int fill(Manager manager, int count) {
    for (int n = 0; n < count; n++) {
      DeltaSession session = (DeltaSession) manager.createSession(null);
      session.setAttribute("text", session.getId().substring(0, 32).repeat(32));
      session.resetDeltaRequest();
    }
    return manager.getActiveSessions();
  }

  static Manager managerOf(HttpServletRequest facade) throws ServletException {
    try {
      Field field = facade.getClass().getDeclaredField("request");
      field.setAccessible(true);
      return ((Request) field.get(facade)).getContext().getManager();
    } catch (ReflectiveOperationException error) {
      throw new ServletException(error);
    }
  }
}
