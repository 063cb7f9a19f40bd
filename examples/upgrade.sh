#!/usr/bin/env bash
# Upgrades a cluster without losing a call. Three nodes have a secret and a data directory, and offer a function. Two of them are
# restarted, one after the other, while a client calls the function. `docs/upgrading.md` explains each step.
#
#     CHINWAG=target/release/chinwag examples/upgrade.sh
set -euo pipefail
chinwag=${CHINWAG:-chinwag}
hash curl
folder=$(mktemp -d)
export CHINWAG_SECRET_FILE=$folder/secret CHINWAG_ADDR=127.0.0.1:8180
trap 'touch "$folder/stop"; kill $(jobs -p) 2> /dev/null || true; wait; rm -r "$folder"' EXIT

declare -A programs
start() {
    "$chinwag" --port "$1" --data-dir "$folder/$1" "${@:2}" > /dev/null 2>> "$folder/log" &
    programs[$1]=$!
}

# Waits until as many members are alive, as the first node sees them.
alive() {
    until [[ $("$chinwag" members --status alive --json 2> /dev/null | wc -l) == "$1" ]]; do sleep 0.1; done
}

# Waits until a node has caught up. Members list it as alive before that.
ready() {
    until curl --silent --fail --noproxy '*' --output /dev/null "http://127.0.0.1:$1/readyz"; do
        # ends the script if the node has died
        kill -0 "${programs[$1]}"
        sleep 0.1
    done
}

"$chinwag" keys generate "$CHINWAG_SECRET_FILE"
start 8180 --group town
ready 8180
start 8181 --group town --join "$CHINWAG_ADDR"
start 8182 --group town --join "$CHINWAG_ADDR"
ready 8181
ready 8182
alive 3
"$chinwag" offers put greeting 'hello=(name) => "hello " + name' --group all --permanent

while [[ ! -e $folder/stop ]]; do
    "$chinwag" call town greeting hello ann > /dev/null 2>> "$folder/lost" && echo answered
done > "$folder/answered" &

for port in 8181 8182; do
    # the node finishes its work and says farewell
    kill "${programs[$port]}"
    wait "${programs[$port]}" || true
    alive 2
    # here you would replace the program; the data directory knows the cluster, the group and the function
    start "$port"
    ready "$port"
    alive 3
    echo "127.0.0.1:$port is back"
done
"$chinwag" offers ls

touch "$folder/stop"
echo "$(wc -l < "$folder/answered") calls were answered, and $(wc -l < "$folder/lost") were lost"
[[ ! -s $folder/lost ]]
