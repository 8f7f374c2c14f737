# shellcheck shell=sh
# Does the work of `fallocate --dig-holes`, which restic's image lacks. The files lose their metadata, so restic has to restore that again.

# Prints the first block and the length of each run of 4 KiB blocks with data. Prints nothing if the zeros take little disk space.
# od prints the offset and the content of each block, a `*` instead of repeated blocks, and at last the size of the file.
data_runs() {
    od -A d -t x8 -w4096 "$1" | awk -v taken_kib="$(du -k "$1" | awk '{ print $1; exit }')" '
        $1 == "*" { next }
        {
            is_data = $0 !~ /^[0-9]+( 0+)*$/
            sub(/^0+/, "", $1)
            block = int(($1 + 4095) / 4096)
        }
        is_data && !was_data { first = block }
        was_data && !is_data {
            runs = runs sprintf("%.0f %.0f\n", first, block - first)
            needed_kib += 4 * (block - first)
        }
        { was_data = is_data }
        END { if (needed_kib < taken_kib * 0.9) printf "%s", runs }'
}

# copy_runs FILE COPY RUNS
copy_runs() {
    (check_room "$(echo "$3" | awk '{ blocks += $2 } END { printf "%.0f", blocks * 4096 }')" 2>/dev/null) || return
    truncate -s "$(stat -c %s "$1")" "$2" || return
    echo "$3" | while read -r first count; do
        dd if="$1" of="$2" bs=4096 skip="$first" seek="$first" count="$count" conv=notrunc status=none || exit
    done
}

# Replaces each file that has many zeros with a sparse copy. A file stays as it is if its copy does not fit.
dig_holes() {
    copy=$(mktemp /data/.sparse-XXXXXX)
    find /data -mindepth 1 -type d ! -perm -200 -exec chmod u+w {} +
    # shellcheck disable=SC3045 # The shell of BusyBox has this option.
    find /data -type f -size +64k ! -path "$copy" -print0 | while IFS= read -r -d '' file; do
        runs=$(data_runs "$file")
        [ -n "$runs" ] || continue
        : >"$copy"
        if copy_runs "$file" "$copy" "$runs"; then mv -f "$copy" "$file"; fi
    done
    rm -f "$copy"
}
