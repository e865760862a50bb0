// delay-line MICROSECONDS PROGRAM [ARGUMENT ...]
//
// Runs a program in a new network namespace, which ends with it. A packet to 10.99.0.2 arrives at 10.99.0.1 after the delay,
// with both addresses swapped. So a server that listens on the latter is like another host for those who dial the former.
// It does the job of `tc netem`, which some kernels lack. Node can neither open a TUN device nor sleep for less than 1 ms.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define SLOTS 4096
#define NS_PER_S 1000000000LL

static struct packet {
  long long due_ns;
  ssize_t length;
  union {
    struct iphdr header;
    char bytes[9000];
  };
} ring[SLOTS];

static void check(int is_good, const char *what) {
  if (is_good) return;
  perror(what);
  exit(1);
}

static long long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * NS_PER_S + now.tv_nsec;
}

static void relay(int device, long long delay_ns) {
  for (unsigned head = 0, tail = 0;;) {
    struct packet *oldest = &ring[head % SLOTS], *next = &ring[tail % SLOTS];
    long long left_ns = head == tail ? NS_PER_S : oldest->due_ns - now_ns();
    if (left_ns <= 0) {
      check(write(device, oldest->bytes, oldest->length) >= 0, "write");
      head++;
      continue;
    }
    struct pollfd input = {device, tail - head < SLOTS ? POLLIN : 0, 0};
    struct timespec timeout = {left_ns / NS_PER_S, left_ns % NS_PER_S};
    if (ppoll(&input, 1, &timeout, NULL) <= 0) continue;
    next->length = read(device, next->bytes, sizeof next->bytes);
    check(next->length > 0, "read");
    if (next->header.version != 4) continue;
    // Checksums are sums, so the swap does not change them.
    unsigned source = next->header.saddr;
    next->header.saddr = next->header.daddr;
    next->header.daddr = source;
    next->due_ns = now_ns() + delay_ns;
    tail++;
  }
}

int main(int count, char **arguments) {
  check(count >= 3, "delay-line MICROSECONDS PROGRAM");
  check(unshare(CLONE_NEWNET) == 0, "a network namespace");
  struct ifreq request = {.ifr_name = "line", .ifr_flags = IFF_TUN | IFF_NO_PI};
  int device = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
  check(device >= 0 && ioctl(device, TUNSETIFF, &request) == 0, "a TUN device");
  check(system("ip link set lo up && ip address add 10.99.0.1/30 dev line && ip link set line mtu 9000 up") == 0, "ip");
  pid_t parent = getpid(), child = fork();
  check(child >= 0, "fork");
  if (child > 0) check(execvp(arguments[2], arguments + 2) == 0, arguments[2]);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1);
  if (getppid() == parent) relay(device, atoll(arguments[1]) * 1000);
}
