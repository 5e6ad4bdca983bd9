// Computes a new token's attention for all query heads of a group at once. `native.py` links this into ggml's CPU backend.
//
// With grouped-query attention, several query heads share one head of keys and values. For a single token, ggml takes
// each of them through the cache separately, as a product of a matrix and a vector. The same memory can be seen as one
// matrix with a column for each head of the group, for which ggml has a kernel that reads the cache only once.
//
// The linker's --wrap routes the first step of every matrix product here. If a later ggml lacks that step, this is unused.

#include "ggml.h"

struct ggml_compute_params;

void ggml_compute_forward_mul_mat(const struct ggml_compute_params *params, struct ggml_tensor *product);
[[gnu::weak]] bool __real_ggml_compute_forward_mul_mat_tiled(
    const struct ggml_compute_params *params, struct ggml_tensor *product);

// A tensor of shape (length, 1, heads, slots), seen as (length, group, heads / group, slots).
static struct ggml_tensor by_groups(const struct ggml_tensor *tensor, int64_t group) {
    struct ggml_tensor view = *tensor;
    view.ne[1] = group;
    view.nb[1] = tensor->nb[2];
    view.ne[2] = tensor->ne[2] / group;
    view.nb[2] = tensor->nb[2] * group;
    return view;
}

// Returns whether the product is done.
bool __wrap_ggml_compute_forward_mul_mat_tiled(const struct ggml_compute_params *params, struct ggml_tensor *product) {
    const struct ggml_tensor *cache = product->src[0], *queries = product->src[1];
    const int64_t group = queries->ne[2] / cache->ne[2];
    if (cache->type != GGML_TYPE_F16 || queries->ne[1] != 1 || group < 2) {
        return __real_ggml_compute_forward_mul_mat_tiled(params, product);
    }

    struct ggml_tensor grouped_queries = by_groups(queries, group), grouped_product = by_groups(product, group);
    grouped_product.src[1] = &grouped_queries;
    ggml_compute_forward_mul_mat(params, &grouped_product);
    return true;
}
