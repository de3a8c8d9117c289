/* compile_hook.py includes this header before every C file that mypyc generates.

   mypyc frees every instance through CPython's trashcan. The trashcan defers deallocations that nest more than 50 deep,
   and links the deferred objects through their garbage collector header. Instances of an acyclic=True class have no
   such header, so the link would overwrite the end of the preceding object. This file frees them immediately instead. */

#ifndef PY_SSIZE_T_CLEAN
#define PY_SSIZE_T_CLEAN
#endif
#include <Python.h>

#if PY_VERSION_HEX < 0x030D0000
#define _PyTrash_cond(op, dealloc) \
    (PyType_HasFeature(Py_TYPE(op), Py_TPFLAGS_HAVE_GC) && (_PyTrash_cond)(op, dealloc))
#elif PY_VERSION_HEX < 0x030E0000
/* In 3.13 the condition is inside the macro, so the trashcan is disabled. Our classes nest only through lists, dicts
   and sets, which limit the depth themselves. From 3.14 on, CPython checks for the header. */
#undef Py_TRASHCAN_BEGIN
#undef Py_TRASHCAN_END
#define Py_TRASHCAN_BEGIN(op, dealloc) do {
#define Py_TRASHCAN_END } while (0);
#endif
