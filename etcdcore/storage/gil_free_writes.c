/* The part of gil_free_writes.py that runs without the GIL. Only the compiled wheel for Linux includes it.

   Write requests arrive through one pipe. When a write is durable, its duration is reported through another. */

#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct request {
    int descriptor;
    const char *data;
    size_t size; /* 0 makes `serve` return. */
    off_t offset;
};

int send_request(int requests, int descriptor, const char *data, size_t size, off_t offset)
{
    struct request request = {descriptor, data, size, offset};
    ssize_t sent;
    do {
        sent = write(requests, &request, sizeof request); /* Atomic, since it is smaller than PIPE_BUF. */
    } while (sent < 0 && errno == EINTR);
    return sent < 0 ? errno : 0;
}

static ssize_t write_synced(const struct request *request)
{
    struct iovec part = {(void *)request->data, request->size};
    ssize_t written = pwritev2(request->descriptor, &part, 1, request->offset, RWF_DSYNC);
    if (written < 0 && (errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL)) {
        /* The file system or sandbox lacks the flag. */
        written = pwrite(request->descriptor, request->data, request->size, request->offset);
        if (written >= 0 && fdatasync(request->descriptor) != 0)
            return -1;
    }
    return written;
}

static int execute(struct request request)
{
    while (request.size > 0) {
        ssize_t written = write_synced(&request);
        if (written < 0) {
            if (errno == EINTR)
                continue;
            return errno;
        }
        request.data += written;
        request.size -= written;
        request.offset += written;
    }
    return 0;
}

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec + now.tv_nsec / 1e9;
}

/* Executes write requests. Returns 0 after an empty request, or if none arrives within `timeout_ms` (-1: no timeout).
   Returns the errno if a write fails, and reports nothing about that write through `results`. */
int serve(int requests, int results, int timeout_ms)
{
    for (;;) {
        struct pollfd source = {requests, POLLIN, 0};
        struct request request;
        double began_s, took_s;
        int error;
        if (timeout_ms >= 0 && poll(&source, 1, timeout_ms) <= 0)
            return 0; /* Also after a signal, since `read` would block without a timeout. */
        if (read(requests, &request, sizeof request) != sizeof request) {
            if (errno == EINTR)
                continue;
            return errno;
        }
        if (request.size == 0)
            return 0;
        began_s = now_s();
        error = execute(request);
        if (error)
            return error;
        took_s = now_s() - began_s;
        while (write(results, &took_s, sizeof took_s) < 0)
            if (errno != EINTR)
                return errno;
    }
}
