// Preloaded into a program, this library sets its wall clock and its monotonic clock ahead. The file that
// CLOCK_AHEAD names has the seconds, and may change while the program runs.
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *seconds_ahead;

__attribute__((constructor)) static void map_file(void) {
  const char *path = getenv("CLOCK_AHEAD");
  int file = path == NULL ? -1 : open(path, O_RDONLY);
  void *mapped = mmap(NULL, sizeof *seconds_ahead, PROT_READ, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) {
    abort(); // With the true time, a test would pass and show nothing.
  }
  close(file);
  seconds_ahead = mapped;
}

int clock_gettime(clockid_t clock, struct timespec *result) {
  if (syscall(SYS_clock_gettime, clock, result) != 0) {
    return -1;
  }
  if (seconds_ahead != NULL && (clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC)) {
    result->tv_sec += *seconds_ahead;
  }
  return 0;
}
