// The C++ library of Debian 12 calls this for std::random_device, and glibc has it only from 2.36 on. See programs.sh.

#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

__attribute__((visibility("hidden"))) uint32_t arc4random(void) {
    uint32_t value;
    // It has no way to report a failure, and that of glibc ends the program, too.
    if (getentropy(&value, sizeof value) != 0) abort();
    return value;
}
