"""The sandbox of a render process: a seccomp filter that lets it compute, and use the files that it was given.

It can't open a file, use the network, start a program, or reach another process. So somebody who takes a decoder over
gets only their own pictures. It can't import a module either: the fork server loads all that a render needs.

This needs Linux and libseccomp. Source: seccomp_rule_add(3), seccomp_export_bpf(3), seccomp(2).
"""

import ctypes
import errno
import os
import struct
import sys
from typing import NoReturn

SANDBOX_NEEDS = "Linux and libseccomp, on a processor that isn't emulated"

# Each line has the names of 64-bit and 32-bit systems, with glibc and musl. Other system calls fail with EPERM.
_ALLOWED = """
    read readv pread64 write writev lseek _llseek fstat fstat64 close recvmsg
    brk mmap mmap2 mremap munmap mprotect madvise
    futex futex_time64 rseq set_robust_list membarrier sched_yield sched_getaffinity
    rt_sigaction rt_sigprocmask rt_sigreturn sigreturn sigaltstack restart_syscall exit exit_group
    clock_gettime clock_gettime64 gettimeofday clock_nanosleep clock_nanosleep_time64 nanosleep getitimer setitimer
    getpid gettid getrandom getrusage getrlimit ugetrlimit setrlimit
"""

_ALLOW = 0x7FFF0000
_FAIL = 0x00050000
_MASKED_EQUAL = 7
_CLONE_THREAD = 0x10000
_F_DUPFD_CLOEXEC = 1030
_ALL_BITS = 0xFFFFFFFF
_PR_SET_SECCOMP = 22
_PR_SET_NO_NEW_PRIVS = 38
_MODE_FILTER = 2
_INSTRUCTION_BYTES = 8


class _Condition(ctypes.Structure):
    """The argument with this number, masked, must have this value."""

    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("mask", ctypes.c_uint64),
        ("value", ctypes.c_uint64),
    )


class Sandbox:
    """A fork server creates this once, and each of its render processes enters it."""

    def __init__(self) -> None:
        library = _load_libseccomp()
        self._code = _compile_filter(library) if library else b""
        if self._code:
            self._prctl = ctypes.CDLL(None).prctl
            self._prctl.argtypes = ctypes.c_int, ctypes.c_ulong, ctypes.c_char_p, ctypes.c_ulong, ctypes.c_ulong
            address = ctypes.cast(ctypes.c_char_p(self._code), ctypes.c_void_p).value
            self._program = struct.pack("HP", len(self._code) // _INSTRUCTION_BYTES, address)  # a sock_fprog

    def enter(self) -> bool:
        """Confines this process for good.

        Returns False if this system can't, as when it emulates another processor.
        """
        return (
            bool(self._code)
            and self._prctl(_PR_SET_NO_NEW_PRIVS, 1, None, 0, 0) == 0
            and self._prctl(_PR_SET_SECCOMP, _MODE_FILTER, self._program, 0, 0) == 0
        )


def try_sandbox() -> NoReturn:
    """Enters the sandbox, and ends this process.

    The exit code is 0 only if the sandbox then refused to open a file.
    """
    Sandbox().enter()
    try:
        os.open(os.devnull, os.O_RDONLY)
    except PermissionError:
        os._exit(0)
    os._exit(1)


def _compile_filter(library: ctypes.CDLL) -> bytes:
    """Returns nothing if that fails.

    `seccomp_load` would compile the filter again in each render process.
    """
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(_FAIL | errno.EPERM))
    rules: list[tuple[str, int, _Condition | None]] = [(name, _ALLOW, None) for name in _ALLOWED.split()]
    rules += [
        # Threads, but no processes. A filter can't see the flags of clone3, and with this error glibc uses clone
        # instead.
        ("clone", _ALLOW, _Condition(0, _MASKED_EQUAL, _CLONE_THREAD, _CLONE_THREAD)),
        ("clone3", _FAIL | errno.ENOSYS, None),
        # Only its own limits.
        ("prlimit64", _ALLOW, _Condition(0, _MASKED_EQUAL, _ALL_BITS, 0)),
        # Python's mmap copies its file descriptor. Other commands could send signals.
        *((name, _ALLOW, _Condition(1, _MASKED_EQUAL, _ALL_BITS, _F_DUPFD_CLOEXEC)) for name in ("fcntl", "fcntl64")),
    ]
    for name, action, condition in rules:
        # A name that the library doesn't know adds no rule, so that call stays forbidden.
        number = library.seccomp_syscall_resolve_name(name.encode())
        library.seccomp_rule_add_array(context, action, number, bool(condition), condition and ctypes.byref(condition))
    reading, writing = os.pipe()  # it holds a page at least, and the filter is smaller
    with os.fdopen(reading, "rb") as pipe:
        has_failed = library.seccomp_export_bpf(context, writing)
        os.close(writing)
        return b"" if has_failed else pipe.read()


def _load_libseccomp() -> ctypes.CDLL | None:
    try:
        return ctypes.CDLL("libseccomp.so.2") if sys.platform == "linux" else None
    except OSError:
        return None
