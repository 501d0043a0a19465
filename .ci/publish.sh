#!/usr/bin/env bash
# Publishes what the Cake target Release has built in DIRECTORY/release. The first two steps run on each platform, and
# leave their results in DIRECTORY/started.
#   publish.sh start DIRECTORY PLATFORM PORT    unpacks the archive to DIRECTORY/program, and writes to a node of it
#   publish.sh images DIRECTORY PLATFORM        builds the images of that program, on a local debian:bookworm-slim
#   publish.sh release DIRECTORY TAG            publishes the packages, what has started, the chart and the text
# The release stays a draft until all of it is there, and a second run adds what is missing. No address has a default.
#   PUBLISH_PROJECT_URL                             https://github.com/OWNER/REPOSITORY; "images" needs only this
#   PUBLISH_API, PUBLISH_API_TOKEN                  https://api.github.com/repos/OWNER/REPOSITORY
#   PUBLISH_REGISTRY, PUBLISH_REGISTRY_LOGIN        ghcr.io/OWNER, and USER:PASSWORD
#   PUBLISH_FEED, PUBLISH_FEED_KEY                  https://api.nuget.org/v3/index.json
# "start" must also work in Git for Windows, and with the Bash 3.2 of macOS.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
version=$(sed -n 's|.*<VersionPrefix>\(.*\)</VersionPrefix>.*|\1|p' "$root/Directory.Build.props")
packages=(Raft.Core Raft.Storage Raft.Storage.AspNetCore redis-raft-server RedisOnRaft.StackExchange.Redis)
targets=(node standalone)

fail() {
    echo "$*" >&2
    exit 1
}

require() { # variable...
    local name
    for name in "$@"; do [ -n "${!name:-}" ] || fail "$name is not set. Nothing was published."; done
}

checksum() { openssl dgst -sha256 -r <"$1" | cut -c 1-64; }

archive_of() { # platform
    case $1 in
        win-*) echo "redis-raft-server-$version-$1.zip" ;;
        *) echo "redis-raft-server-$version-$1.tar.gz" ;;
    esac
}

has_started() { # platform; a record counts only for the archive that it was made with
    [ -e "$started/$1.sha256" ] && [ "$(cat "$started/$1.sha256")" = "$(checksum "$built/$(archive_of "$1")")" ]
}

unpack() { # platform folder
    case $1 in
        win-*) unzip -q "$built/$(archive_of "$1")" -d "$work" ;;
        *) tar xzf - -C "$work" <"$built/$(archive_of "$1")" ;;
    esac
    rm -rf "$2"
    mv "$work/redis-raft-server-$version-$1" "$2"
}

# A script needs the native library, and its write needs an election and the disk.
runs_a_script() ( # port
    exec 3<>"/dev/tcp/127.0.0.1/$1" || exit
    printf '%s\r\n' "EVAL \"return redis.call('SET', KEYS[1], 'yes')\" 1 started" >&3
    read -r -t 10 reply <&3 && [ "$reply" = $'+OK\r' ]
)

start() { # platform port
    local deadline=$((SECONDS + 120))
    rm -f "$started/$1".*
    unpack "$1" "$directory/program"
    mkdir -p "$work/data" "$started"
    : >"$work/log"
    "$directory/program/redis-raft-server" --bind 127.0.0.1 --port "$2" --dir "$work/data" \
        --raft.bootstrap "127.0.0.1:$2" >>"$work/log" 2>&1 &
    server=$!
    # Until that line, the port could be another server's.
    until grep -q 'Ready to accept connections' "$work/log" && runs_a_script "$2"; do
        if ! kill -0 "$server" 2>/dev/null || [ "$SECONDS" -ge "$deadline" ]; then
            cat "$work/log" >&2
            fail "The program for $1 has not started, so it will not be published."
        fi
        sleep 1
    done
    checksum "$built/$(archive_of "$1")" >"$started/$1.sha256"
    echo "The program for $1 has started."
}

# Docker's format keeps the health check, which OCI's lacks.
images() { # platform
    local target image
    require PUBLISH_PROJECT_URL
    has_started "$1" || fail "The program for $1 has not started."
    unpack "$1" "$work/context"
    for target in "${targets[@]}"; do
        timeout 1200 buildah build --pull-never --format docker --file "$work/context/docs/deploy/Dockerfile" \
            --label "org.opencontainers.image.source=$PUBLISH_PROJECT_URL" \
            --label "org.opencontainers.image.version=$version" \
            --target "$target" --iidfile "$work/image" "$work/context"
        image=$(cat "$work/image")
        rm -f "$started/$1.$target.tar"
        buildah push --quiet "$image" "docker-archive:$started/$1.$target.tar"
        buildah rmi "$image"
    done
}

fetch() { curl --silent --show-error --fail --location --max-time 600 "$@"; }

api() { fetch --header @"$work/authorization" "$@"; }

send_json() { api --request "$1" --header 'Content-Type: application/json' --data-binary @- "$2"; } # method url

image_name() { # target [platform]
    local suffix=
    [ "$1" = node ] || suffix=-$1
    echo "$registry/redis-on-raft:$version$suffix${2:+-$2}"
}

# The release host keeps line breaks, and resolves no link relative to the changelog.
changes() {
    awk -v heading="## $version" '
        /^## / { is_wanted = $0 == heading; next }
        !is_wanted { next }
        /^ *```/ { in_code = !in_code; printf "\n%s", $0; in_text = 0; next }
        in_text && NF && !/^ *([-#|]|[0-9]+\.)+ / { sub(/^ +/, ""); printf " %s", $0; next }
        { printf "\n%s", $0; in_text = NF && !in_code && !/^[#|]/ }
    ' "$root/docs/changelog.md" |
        sed -E -e 's|\]\(#|](changelog.md#|g' -e "s|\]\(([^):]+)\)|]($PUBLISH_PROJECT_URL/blob/$tag/docs/\1)|g"
}

release_text() {
    local name=redis-raft-server-$version-linux-x64
    cat <<END
$origin

## Install

The archives need no .NET. They are for the platforms on which the program has started: ${published[*]}.
These commands run three nodes on one machine:

\`\`\`
curl -fLO $PUBLISH_PROJECT_URL/releases/download/$tag/$name.tar.gz
tar xzf $name.tar.gz
$name/redis-raft-server local-cluster
\`\`\`

With the .NET 11 SDK, the server is also a tool:

\`\`\`
dotnet tool install --global redis-raft-server --version $version --source $PUBLISH_FEED
redis-raft-server local-cluster
\`\`\`

The image for the nodes of a cluster is \`$(image_name node)\`. This one runs alone, in place of Redis:

\`\`\`
docker run -p 127.0.0.1:6379:6379 $(image_name standalone)
\`\`\`

On Kubernetes:

\`\`\`
helm install redis-raft oci://$registry/charts/redis-raft --version $version
\`\`\`

To use the cluster from C#, with StackExchange.Redis:

\`\`\`
dotnet add package RedisOnRaft.StackExchange.Redis --version $version
\`\`\`

To embed the library:

\`\`\`
dotnet add package Raft.Storage --version $version
\`\`\`

## Changes
$(changes)
END
}

check_release() {
    local package
    [ "$tag" = "v$version" ] || fail "The tag is $tag, but Directory.Build.props has the version $version."
    [ "$(grep -cxF -e "version: $version" -e "appVersion: $version" "$root/docs/deploy/helm/Chart.yaml")" = 2 ] ||
        fail "Chart.yaml does not have the version $version."
    [ -n "$(changes)" ] || fail "The changelog has no section $version."
    (cd "$built" && sha256sum --check --quiet SHA256SUMS) || fail "The files differ from those that were built."
    for package in "${packages[@]}"; do
        [ -e "$built/$package.$version.nupkg" ] || fail "The package $package $version was not built."
    done
    has_started linux-x64 || fail "The program for linux-x64 has not started."
}

log_in() {
    printf 'Authorization: Bearer %s\n' "$PUBLISH_API_TOKEN" >"$work/authorization"
    export REGISTRY_AUTH_FILE=$work/registry.json HELM_REGISTRY_CONFIG=$work/registry.json
    skopeo login --username "${PUBLISH_REGISTRY_LOGIN%%:*}" --password-stdin "${registry%%/*}" \
        <<<"${PUBLISH_REGISTRY_LOGIN#*:}"
}

# Only the list of releases has the drafts.
open_release() {
    local found
    found=$(api "$PUBLISH_API/releases?per_page=100" | jq --arg tag "$tag" 'first(.[] | select(.tag_name == $tag))')
    if [ -z "$found" ]; then
        found=$(jq -n --arg tag "$tag" --arg body "$origin" '{tag_name: $tag, name: $tag, body: $body, draft: true}' |
            send_json POST "$PUBLISH_API/releases")
    fi
    [[ $(jq -r .body <<<"$found") == *"$origin"* ]] ||
        fail "The release $tag was begun from another commit. If the feed has none of its packages, delete that" \
            "release and run this again. Otherwise choose a new version."
    release_url=$(jq -r .url <<<"$found")
    upload_url=$(jq -r '.upload_url | split("{")[0]' <<<"$found")
    assets=$(api "$release_url/assets?per_page=100")
}

asset_field() { jq -r --arg name "$1" ".[] | select(.name == \$name).$2" <<<"$assets"; } # name field

# An interrupted upload leaves an asset in another state.
is_uploaded() { [ "$(asset_field "$1" state)" = uploaded ]; }

upload() { # file
    local name=${1##*/} earlier
    earlier=$(asset_field "$name" url)
    if [ -n "$earlier" ]; then api --request DELETE "$earlier"; fi
    api --header 'Content-Type: application/octet-stream' --data-binary @"$1" --output /dev/null \
        "$upload_url?name=$name"
}

# A second build has other bytes, so a file that users may have downloaded is kept.
attach() { # name
    if is_uploaded "$1"; then
        api --header 'Accept: application/octet-stream' --output "$work/assets/$1" "$(asset_field "$1" url)"
    else
        cp "$built/$1" "$work/assets"
        upload "$built/$1"
    fi
}

push_images() { # platform
    local target source wanted=${1#linux-}
    for target in "${targets[@]}"; do
        source=docker-archive:$started/$1.$target.tar
        [ "$(skopeo inspect --config "$source" | jq -r .architecture)" = "${wanted/x64/amd64}" ] ||
            fail "The image $target for $1 is missing, or is for another processor."
        timeout 900 skopeo copy --quiet --retry-times 3 "$source" "docker://$(image_name "$target" "$1")"
    done
}

# The images come first, so the registry has those of each archive that an earlier run has uploaded.
publish_platform() { # platform
    local archive
    archive=$(archive_of "$1")
    if ! is_uploaded "$archive"; then
        if ! has_started "$1"; then
            echo "Left out, because it has not started: $1"
            return
        fi
        if [[ $1 == linux-* ]]; then push_images "$1"; fi
    fi
    attach "$archive"
    published+=("$1")
}

push_manifest_list() { # target
    local platform lists=(buildah --root "$work/lists" --runroot "$work/run" --storage-driver vfs manifest)
    "${lists[@]}" create "localhost/$1"
    for platform in "${published[@]}"; do
        [[ $platform == linux-* ]] || continue
        "${lists[@]}" add "localhost/$1" "docker://$(image_name "$1" "$platform")"
    done
    timeout 900 "${lists[@]}" push --quiet --all=false --format v2s2 "localhost/$1" "docker://$(image_name "$1")"
}

push_chart() {
    cp -R "$root/docs/deploy/helm" "$work/chart"
    sed -i "s|^  repository: .*|  repository: $registry/redis-on-raft|" "$work/chart/values.yaml"
    printf 'home: %s\nsources: [%s]\n' "$PUBLISH_PROJECT_URL" "$PUBLISH_PROJECT_URL" >>"$work/chart/Chart.yaml"
    [[ $(helm template "$work/chart") == *"image: $(image_name node)"$'\n'* ]] ||
        fail "The chart does not name the image $(image_name node)."
    helm package "$work/chart" --destination "$work"
    timeout 300 helm push "$work/redis-raft-$version.tgz" "oci://$registry/charts"
}

is_on_feed() { # package
    local base
    base=$(fetch "$PUBLISH_FEED" | jq -r 'first(.resources[] | select(."@type" == "PackageBaseAddress/3.0.0"))."@id"')
    fetch "${base%/}/${1,,}/index.json" | jq -e --arg version "$version" 'any(.versions[]; . == $version)' >/dev/null
}

# --skip-duplicate alone would accept any conflict, even one with a name that someone else has reserved.
push_package() { # package
    local push=(dotnet nuget push "$work/assets/$1.$version.nupkg" --source "$PUBLISH_FEED"
        --api-key "$PUBLISH_FEED_KEY")
    if "${push[@]}"; then return; fi
    "${push[@]}" --skip-duplicate ||
        fail "The feed has refused $1 $version, for the reason above. Check that the key has not expired, and that it" \
            "may push this package."
    is_on_feed "$1" ||
        fail "The feed does not list $1 $version. If an earlier run has just pushed it, wait until the feed has" \
            "checked it."
}

release() { # tag
    local tag=$1 registry origin release_url upload_url assets published=() name
    require PUBLISH_PROJECT_URL PUBLISH_API PUBLISH_API_TOKEN PUBLISH_REGISTRY PUBLISH_REGISTRY_LOGIN \
        PUBLISH_FEED PUBLISH_FEED_KEY
    registry=${PUBLISH_REGISTRY,,} # an owner's name may have capitals, but an image's may not
    [[ $registry =~ ^[^/]*[.:][^/]*/. ]] || fail "PUBLISH_REGISTRY must name a host and an owner."
    origin="Built from commit $(git -C "$root" rev-parse HEAD)."
    check_release
    log_in
    open_release

    # Only a push shows that the feed accepts the key and the names, so nothing else is published before it.
    mkdir "$work/assets"
    for name in "${packages[@]}"; do attach "$name.$version.nupkg"; done
    for name in "${packages[@]}"; do push_package "$name"; done

    for name in linux-x64 linux-arm64 osx-arm64 win-x64; do publish_platform "$name"; done
    for name in "${targets[@]}"; do push_manifest_list "$name"; done
    push_chart

    (cd "$work/assets" && sha256sum -- *) >"$work/SHA256SUMS"
    upload "$work/SHA256SUMS"

    release_text >"$work/text"
    jq -n --arg tag "$tag" --rawfile body "$work/text" '{tag_name: $tag, body: $body, draft: false}' |
        send_json PATCH "$release_url" >/dev/null
    echo "Published $PUBLISH_PROJECT_URL/releases/tag/$tag for ${published[*]}."
}

clean_up() {
    if [ -n "$server" ] && kill "$server" 2>/dev/null; then wait "$server" || true; fi
    rm -rf "$work" || true # Windows may still lock the files of the node
}

case ${1:-}:$# in
    start:4 | images:3 | release:3) ;;
    *) fail "usage: publish.sh start DIRECTORY PLATFORM PORT | images DIRECTORY PLATFORM | release DIRECTORY TAG" ;;
esac
directory=$(cd "$2" && pwd)
built=$directory/release
started=$directory/started
server=
work=$(mktemp -d)
trap clean_up EXIT
case $1 in
    start) start "$3" "$4" ;;
    images) images "$3" ;;
    release) release "$3" ;;
esac
