/* libnvidia-ml.so.1 for one card of 24 GiB. PRETENDED_CAPABILITY is its compute capability, such as 86. */
#include <stdlib.h>
#include <string.h>

typedef struct { unsigned long long total, free, used; } Memory;
static int card;

int nvmlInitWithFlags(unsigned flags) { return 0; }
int nvmlShutdown(void) { return 0; }
const char *nvmlErrorString(int error) { return "pretended"; }
int nvmlSystemGetCudaDriverVersion(int *version) { *version = 13000; return 0; }
int nvmlDeviceGetCount_v2(unsigned *count) { *count = 1; return 0; }
int nvmlDeviceGetHandleByIndex_v2(unsigned index, void **handle) { *handle = &card; return index ? 2 : 0; }
int nvmlDeviceGetName(void *handle, char *name, unsigned size) { strncpy(name, "Pretended GPU", size); return 0; }
int nvmlDeviceGetUUID(void *handle, char *uuid, unsigned size) { strncpy(uuid, "GPU-0", size); return 0; }
int nvmlDeviceGetMemoryInfo(void *handle, Memory *memory) { *memory = (Memory){24ULL << 30, 24ULL << 30, 0}; return 0; }

int nvmlDeviceGetCudaComputeCapability(void *handle, int *major, int *minor) {
    int capability = atoi(getenv("PRETENDED_CAPABILITY"));
    *major = capability / 10, *minor = capability % 10;
    return 0;
}
