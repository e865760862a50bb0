import jakarta.servlet.ServletException;
import jakarta.servlet.http.*;
import java.io.*;
import java.lang.management.ManagementFactory;
import java.math.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import javax.management.*;

/** What real applications keep in their sessions. A path names a method, and the response has its result. */
public class Application extends HttpServlet {
  enum Size { SMALL, LARGE { } }

  record Line(String name, int count, BigDecimal price, Size size, Object note) implements Serializable {}

  interface Payment extends Serializable {}

  record Card(String number) implements Payment {}

  static class Entity implements Serializable { long id = 7; }

  static class Cart extends Entity {
    List<Line> lines = new ArrayList<>();
    Set<String> coupons = new HashSet<>(Set.of("OLD"));
    Set<Long> seen;
    LocalDate delivery;
    Long owner;
    boolean isGift;
    Cart self = this;
    Payment usual = new Card("4111"), chosen;
    List<Line> saved = new ArrayList<>();
    int[] ratings;
    String[] notes;
  }

  static class Role implements Serializable { Set<User> users = new HashSet<>(); }

  static class User implements Serializable { String name; Set<Role> roles = new HashSet<>(); }

  static class Step implements Serializable { Step before; }

  static class Guarded implements Serializable {
    String name = "a";
    private void writeObject(ObjectOutputStream out) throws IOException { out.defaultWriteObject(); }
  }

  static class WithoutFields implements Serializable {
    long a, b;
    private void writeObject(ObjectOutputStream out) throws IOException { out.writeByte(1); }
    private void readObject(ObjectInputStream in) throws IOException { a = in.readByte(); }
  }

  static class WithVersion implements Serializable {
    long a = 2;
    private void writeObject(ObjectOutputStream out) throws IOException { out.writeInt(1); out.defaultWriteObject(); }
    private void readObject(ObjectInputStream in) throws Exception { in.readInt(); in.defaultReadObject(); }
  }

  static class WithFieldsLast implements Serializable {
    long a = 3;
    private void writeObject(ObjectOutputStream out) throws IOException {
      for (int at = 0; at < 9; at++) out.writeObject("");
      out.defaultWriteObject();
    }
    private void readObject(ObjectInputStream in) throws Exception {
      for (int at = 0; at < 9; at++) in.readObject();
      in.defaultReadObject();
    }
  }

  @Override
  protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
    try {
      Object result = getClass().getDeclaredMethod(request.getServletPath().substring(1), HttpServletRequest.class).invoke(this, request);
      response.getWriter().println("result=" + result);
    } catch (ReflectiveOperationException error) {
      throw new ServletException(error);
    }
  }

  static <T> T attribute(HttpServletRequest request, String name, Class<T> type) {
    return type.cast(request.getSession().getAttribute(name));
  }

  static <K, V> Map<K, V> filled(Map<K, V> map, Map<K, V> content) {
    map.putAll(content);
    return map;
  }

  /** Each value that Node replaces, and what it must be afterwards. */
  static Object[][] pairs() {
    List<Long> one = List.of(1L), two = List.of(3L, 2L);
    Map<Long, BigDecimal> first = Map.of(1L, BigDecimal.ONE), second = Map.of(3L, new BigDecimal("0.50"), 2L, BigDecimal.TEN);
    Stack<Long> low = new Stack<>(), high = new Stack<>();
    low.addAll(one);
    high.addAll(two);
    return new Object[][] {
      { new HashSet<>(one), new HashSet<>(two) },
      { new LinkedHashSet<>(one), new LinkedHashSet<>(two) },
      { new TreeSet<>(one), new TreeSet<>(two) },
      { new TreeSet<>(), new TreeSet<>(List.of("b", "a", "C")) },
      { new LinkedList<>(one), new LinkedList<>(two) },
      { new CopyOnWriteArrayList<>(one), new CopyOnWriteArrayList<>(two) },
      { new Vector<>(one), new Vector<>(two) },
      { low, high },
      { one, two },
      { Set.of(1L), Set.of(3L, 2L) },
      { Map.of(1L, 1L, 2L, 2L), Map.of(3L, 3L, 4L, 4L) },
      { Arrays.asList("a"), Arrays.asList("b", "c") },
      { Collections.unmodifiableList(new ArrayList<>(one)), Collections.unmodifiableList(new ArrayList<>(two)) },
      { Collections.synchronizedSet(new HashSet<>(one)), Collections.synchronizedSet(new HashSet<>(two)) },
      { Collections.synchronizedMap(new HashMap<>(first)), Collections.synchronizedMap(new HashMap<>(second)) },
      { EnumSet.noneOf(Size.class), EnumSet.allOf(Size.class) },
      { new EnumMap<>(Size.class), filled(new EnumMap<Size, Integer>(Size.class), Map.of(Size.LARGE, 1)) },
      { new LinkedHashMap<>(first), new LinkedHashMap<>(second) },
      { new TreeMap<>(first), new TreeMap<>(second) },
      { new Hashtable<>(first), new Hashtable<>(second) },
      { new ConcurrentHashMap<>(first), new ConcurrentHashMap<>(second) },
      { new String[] { "a" }, new String[] { "b", null } },
      { new long[0], new long[] { -1, Long.MAX_VALUE } },
      { BigDecimal.ONE, new BigDecimal("-12.50") },
      { BigDecimal.ONE, new BigDecimal("0.00") },
      { BigDecimal.ONE, new BigDecimal("1E+3") },
      { BigInteger.ONE, BigInteger.TEN.pow(30).negate() },
      { new UUID(0, 0), new UUID(-1, 5) },
      { 'a', '\u00e4' },
      { Size.SMALL, Size.LARGE },
      { new java.sql.Date(0), new java.sql.Date(86_400_000) },
      { new java.sql.Time(0), new java.sql.Time(1_000) },
      { new java.sql.Timestamp(0), new java.sql.Timestamp(-1_500) },
      { Instant.EPOCH, Instant.ofEpochMilli(-1_500) },
      { LocalDate.EPOCH, LocalDate.of(2024, 2, 29) },
      { LocalTime.NOON, LocalTime.MIDNIGHT },
      { LocalTime.NOON, LocalTime.of(0, 5) },
      { LocalTime.NOON, LocalTime.of(23, 0, 7) },
      { LocalDateTime.MIN, LocalDateTime.of(2020, 1, 2, 3, 0, 0, 1_000) },
      { OffsetDateTime.MIN, OffsetDateTime.parse("2020-01-02T03:04-09:30") },
      { OffsetTime.MIN, OffsetTime.parse("03:04+01:02:03") },
      { Instant.EPOCH.atZone(ZoneOffset.UTC), ZonedDateTime.parse("2020-07-02T03:04:05+02:00[Europe/Paris]") },
      { Instant.EPOCH.atZone(ZoneId.of("Asia/Seoul")), ZonedDateTime.parse("2020-07-02T03:04Z") },
      { ZoneId.of("Asia/Seoul"), ZoneId.of("America/Port-au-Prince") },
      { Duration.ZERO, Duration.parse("PT-25H-0.5S") },
      { Duration.ofDays(1), Duration.ZERO },
      { Period.ZERO, Period.of(1, 0, -3) },
      { Year.of(1), Year.of(2020) },
      { YearMonth.of(1, 1), YearMonth.of(2020, 12) },
      { MonthDay.of(1, 1), MonthDay.of(2, 29) },
    };
  }

  Object putPairs(HttpServletRequest request) {
    Object[][] pairs = pairs();
    for (int at = 0; at < pairs.length; at++) {
      request.getSession().setAttribute("value" + at, pairs[at][0]);
      request.getSession().setAttribute("wanted" + at, pairs[at][1]);
      request.getSession().setAttribute("text" + at, pairs[at][1].toString());
    }
    return pairs.length;
  }

  /** The values that differ from what they must be. */
  Object comparePairs(HttpServletRequest request) {
    Object[][] pairs = pairs();
    List<String> wrong = new ArrayList<>();
    for (int at = 0; at < pairs.length; at++) {
      Object value = request.getSession().getAttribute("value" + at), wanted = pairs[at][1];
      boolean isOrdered = wanted instanceof SortedSet || wanted instanceof SortedMap || wanted.getClass().getName().contains("Linked");
      boolean isEqual = Objects.deepEquals(value, wanted) && (!isOrdered || value.toString().equals(wanted.toString()));
      if (!isEqual || value.getClass() != wanted.getClass()) wrong.add(value.getClass().getName() + " " + value);
    }
    return wrong;
  }

  Object putReadable(HttpServletRequest request) throws Exception {
    Calendar calendar = new GregorianCalendar();
    calendar.setTimeInMillis(5);
    request.getSession().setAttribute("readable", new ArrayList<>(List.of(
      Locale.GERMANY, Currency.getInstance("EUR"), new java.net.URI("/a?b"), new AtomicInteger(1), new AtomicBoolean(true),
      new StringBuilder("ab"), new StringBuffer("cd"), calendar, Collections.emptyList(), Collections.singletonMap("a", 1))));
    return "";
  }

  Object putCart(HttpServletRequest request) {
    Cart cart = new Cart();
    cart.lines.add(new Line("tea", 1, new BigDecimal("2.50"), Size.SMALL, 1));
    cart.lines.add(new Line("milk", 1, new BigDecimal("0.90"), Size.SMALL, 1L));
    request.getSession().setAttribute("cart", cart);
    request.getSession().setAttribute("counts", new HashMap<Long, Integer>());
    request.getSession().setAttribute("guarded", new Guarded());
    return "";
  }

  Object compareCart(HttpServletRequest request) {
    Cart cart = attribute(request, "cart", Cart.class);
    List<Line> lines = List.of(
      new Line("milk", 1, new BigDecimal("0.90"), Size.SMALL, 1L),
      new Line("tea", 3, new BigDecimal("7.50"), Size.LARGE, 1),
      new Line("figs", 1, new BigDecimal("0.90"), Size.SMALL, null));
    return List.of(
      cart.lines.equals(lines), cart.id == 8, cart.isGift, cart.self == cart, Long.valueOf(5).equals(cart.owner),
      cart.coupons.equals(Set.of("OLD", "NEW")), Set.of().equals(cart.seen), LocalDate.of(2030, 1, 2).equals(cart.delivery),
      new Card("4111").equals(cart.chosen), Arrays.equals(cart.ratings, new int[] { 5 }), Arrays.equals(cart.notes, new String[] { "a" }),
      attribute(request, "counts", Map.class).equals(Map.of(17L, 1)));
  }

  /** Each of 30 users has each of 10 roles, and the roles know their users. */
  Object putUser(HttpServletRequest request) {
    List<User> users = new ArrayList<>();
    for (int at = 0; at < 30; at++) {
      users.add(new User());
      users.get(at).name = "user" + at;
    }
    for (int at = 0; at < 10; at++) {
      Role role = new Role();
      for (User user : users) user.roles.add(role);
      role.users.addAll(users);
    }
    request.getSession().setAttribute("user", users.get(0));
    return "";
  }

  Object showUser(HttpServletRequest request) {
    User user = attribute(request, "user", User.class);
    return user.name + " " + user.roles.stream().filter(role -> role.users.size() == 30 && role.users.contains(user)).count();
  }

  /** Deep, large, and of classes that do not write their fields first. */
  Object putUnusual(HttpServletRequest request) {
    Step last = null;
    for (int at = 0; at < 600; at++) {
      Step step = new Step();
      step.before = last;
      last = step;
    }
    request.getSession().setAttribute("history", last);
    request.getSession().setAttribute("report", new byte[5 << 20]);
    request.getSession().setAttribute("first", new WithoutFields());
    request.getSession().setAttribute("second", new WithVersion());
    request.getSession().setAttribute("third", new WithFieldsLast());
    return "";
  }

  Object showUnusual(HttpServletRequest request) {
    int steps = 0;
    for (Step step = attribute(request, "history", Step.class); step != null; step = step.before) steps++;
    return List.of(steps, attribute(request, "first", WithoutFields.class).a, attribute(request, "second", WithVersion.class).a,
      attribute(request, "third", WithFieldsLast.class).a, attribute(request, "page", Integer.class));
  }

  Object account(HttpServletRequest request) {
    return request.getRemoteUser() + " " + request.getAuthType() + " " + request.getSession().getMaxInactiveInterval();
  }

  Object form(HttpServletRequest request) {
    return "form";
  }

  Object login(HttpServletRequest request) throws ServletException {
    request.getSession();
    request.login("ann", "password-of-ann");
    return "";
  }

  /** Starts, stops or deploys another application. */
  Object manage(HttpServletRequest request) throws JMException {
    MBeanServer beans = ManagementFactory.getPlatformMBeanServer();
    String name = request.getParameter("name"), action = request.getParameter("action");
    if (action.equals("deploy")) {
      return beans.invoke(new ObjectName("Catalina:type=Deployer,host=localhost"), "check", new Object[] { name }, new String[] { "java.lang.String" });
    }
    return beans.invoke(new ObjectName("Catalina:j2eeType=WebModule,name=//localhost" + name + ",J2EEApplication=none,J2EEServer=none"), action, null, null);
  }
}
