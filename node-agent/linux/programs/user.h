// Changes the user of this process.

#pragma once

#include "runtime.h"

// Reads a decimal user ID or group ID. Returns -1 for any other text, and for 4294967295, which setresuid(2) takes for
// "leave unchanged".
static inline long parse_id(const char *text) {
    long id = 0;
    do {
        if (*text < '0' || *text > '9') {
            return -1;
        }
        id = id * 10 + (*text - '0');
        if (id >= 0xFFFFFFFF) {
            return -1;
        }
    } while (*++text != '\0');
    return id;
}

// Sets the real, effective and saved IDs. Returns 0, or the negated errno.
static inline long change_user(const char *uid_text, const char *gid_text) {
    long uid = parse_id(uid_text);
    long gid = parse_id(gid_text);
    if (uid < 0 || gid < 0) {
        return -EINVAL;
    }
    // The group comes first, because the new user may not change it.
    long result = SYSCALL(setresgid, gid, gid, gid);
    return result < 0 ? result : SYSCALL(setresuid, uid, uid, uid);
}
