// Preloaded into a server, it replaces the monotonic clock by the counter in CLOCK_FILE. A thread that waits with a timeout writes its deadline there,
// and waits without one. `clock.py` moves the counter while all threads sleep, and wakes those that are due with a signal.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SLOTS 32
#define SECOND 1000000000

// Times are nanoseconds. A free slot has the deadline 0.
static struct {
    int64_t now;
    int64_t deadlines[SLOTS];
    int64_t threads[SLOTS];
} *shared;

static long (*next_syscall)(long, ...);

static void interrupt(int signal) { (void)signal; }

__attribute__((constructor)) static void start(void) {
    next_syscall = dlsym(RTLD_NEXT, "syscall");
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, open(getenv("CLOCK_FILE"), O_RDWR), 0);
    if (shared == MAP_FAILED) abort();
    sigaction(SIGURG, &(struct sigaction){.sa_handler = interrupt}, NULL);
}

static int64_t *announce(int64_t deadline) {
    for (int slot = 0; slot < SLOTS; slot++) {
        if (__sync_bool_compare_and_swap(&shared->deadlines[slot], 0, deadline)) {
            shared->threads[slot] = gettid();
            return &shared->deadlines[slot];
        }
    }
    abort();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE) return next_syscall(SYS_clock_gettime, clock, time);
    // Each reading takes a microsecond, so that a loop that watches the clock ends.
    int64_t now = __sync_add_and_fetch(&shared->now, 1000);
    *time = (struct timespec){now / SECOND, now % SECOND};
    return 0;
}

int epoll_wait(int poller, struct epoll_event *events, int most, int milliseconds) {
    if (milliseconds <= 0) return epoll_pwait(poller, events, most, milliseconds, NULL);
    int64_t *slot = announce(shared->now + milliseconds * 1000000L);
    int ready = epoll_pwait(poller, events, most, -1, NULL);
    *slot = 0;
    return ready;
}

// Rust's standard library waits until a moment of the monotonic clock, and tries again after a signal.
long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);
    int64_t unused, *slot = &unused;
    if (number == SYS_futex && (arguments[1] & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && arguments[3]) {
        const struct timespec *until = (const struct timespec *)arguments[3];
        int64_t deadline = until->tv_sec * SECOND + until->tv_nsec;
        if (deadline <= shared->now) {
            errno = ETIMEDOUT;
            return -1;
        }
        slot = announce(deadline);
        arguments[3] = 0;
    }
    long result = next_syscall(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
    *slot = 0;
    return result;
}
