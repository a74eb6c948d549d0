/* Gives a program its own wall clock: the machine's time plus an offset that is read from a shared page.
 *
 * The library is loaded with LD_PRELOAD. OUTLAST_CLOCK names the file that backs the page, which clocks.py
 * writes. Monotonic clocks and sleeps are unaffected. The page holds two slots and the index of the current
 * one, so that a reader never waits for a writer.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
#include <dlfcn.h>

struct slot { int64_t offset_ns; int64_t since_ns; double gain; };
struct page { int64_t which; struct slot slots[2]; };

static const struct page *page;
static int (*machine)(clockid_t, struct timespec *);

__attribute__((constructor)) static void load(void)
{
    const char *path = getenv("OUTLAST_CLOCK");
    int fd = open(path ? path : "/etc/outlast/clock", O_RDONLY | O_CLOEXEC); /* sealed hosts use the default */
    machine = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    if (fd < 0)
        return;
    void *found = mmap(NULL, sizeof(struct page), PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (found != MAP_FAILED)
        page = found;
}

static int ask(clockid_t clock, struct timespec *at)
{
    return machine ? machine(clock, at) : (int)syscall(SYS_clock_gettime, clock, at);
}

static void move(struct timespec *at)
{
    if (!page)
        return;
    struct slot slot = page->slots[__atomic_load_n(&page->which, __ATOMIC_ACQUIRE) & 1];
    int64_t ns = slot.offset_ns;
    if (slot.gain != 0) {
        struct timespec even;
        ask(CLOCK_MONOTONIC, &even);
        ns += (int64_t)((double)(even.tv_sec * 1000000000LL + even.tv_nsec - slot.since_ns) * slot.gain);
    }
    ns += at->tv_nsec;
    int64_t seconds = ns / 1000000000, rest = ns % 1000000000;
    if (rest < 0) {
        rest += 1000000000;
        seconds -= 1;
    }
    at->tv_sec += seconds;
    at->tv_nsec = rest;
}

int clock_gettime(clockid_t clock, struct timespec *at)
{
    int done = ask(clock, at);
    if (done == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
        move(at);
    return done;
}

int gettimeofday(struct timeval *restrict at, void *restrict zone)
{
    struct timespec now;
    (void)zone;
    if (ask(CLOCK_REALTIME, &now) != 0)
        return -1;
    move(&now);
    at->tv_sec = now.tv_sec;
    at->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *at)
{
    struct timespec now;
    if (ask(CLOCK_REALTIME, &now) != 0)
        return -1;
    move(&now);
    if (at)
        *at = now.tv_sec;
    return now.tv_sec;
}
