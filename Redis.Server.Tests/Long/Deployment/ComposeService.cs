namespace Redis.Server.Tests.Deployment;

/// <summary>
/// How the compose file of a self-hosted application starts its Redis or Valkey. The rows are written from memory of
/// those files, so they show the forms that are in use, and not the latest release of each.
/// </summary>
/// <param name="Name">The applications.</param>
/// <param name="Command">What follows the entry point, in the shell's syntax.</param>
/// <param name="HealthCheck">A command line that must succeed.</param>
/// <param name="Expected">An option and the value that it must have.</param>
internal sealed record ComposeService(string Name, string Command, string HealthCheck, string Expected)
{
    /// <summary>The password of every service that has one.</summary>
    public const string Password = "secret";

    private const string Ping = "redis-cli ping | grep PONG";

    public static ComposeService[] All { get; } =
    [
        new("Sentry", "valkey-server /srv/redis.conf", "valkey-cli ping | grep PONG", "maxmemory-policy volatile-lru")
        {
            Mount = @"printf 'maxmemory 0\nmaxmemory-policy volatile-lru\n' >redis.conf",
        },
        new("NetBox", "sh -c 'valkey-server --appendonly yes --requirepass $REDIS_PASSWORD'",
            "[ $(valkey-cli --pass \"$REDIS_PASSWORD\" ping) = 'PONG' ]", "requirepass secret")
        {
            Engine = "--env REDIS_PASSWORD=secret",
        },
        new("SearXNG", "valkey-server --save 30 1 --loglevel warning", "valkey-cli ping", "save 30 1")
        {
            // All but SETGID, SETUID and DAC_OVERRIDE. With buildah, dropping ALL overrides any that are added.
            Engine = "--cap-drop CAP_CHOWN,CAP_FOWNER,CAP_FSETID,CAP_KILL,CAP_SETPCAP,CAP_NET_BIND_SERVICE,"
                + "CAP_SYS_CHROOT,CAP_SETFCAP",
        },
        new("Weblate", "valkey-server --save 60 1 --loglevel warning", "valkey-cli ping", "loglevel warning")
        {
            IsReadOnly = true,
        },
        new("Penpot", "valkey-server", "valkey-cli ping | grep PONG", "maxmemory-policy volatile-lfu")
        {
            ExtraFlags = "--maxmemory 128mb --maxmemory-policy volatile-lfu",
        },
        new("RAGFlow", "redis-server --requirepass secret --maxmemory 128mb --maxmemory-policy allkeys-lru",
            "redis-cli -a secret ping", "maxmemory 134217728")
        {
            Engine = "--env REDIS_PORT=6379 --env TZ=Asia/Shanghai",
        },
        new("PostHog", "redis-server --maxmemory-policy allkeys-lru --maxmemory 200mb", "redis-cli ping",
            "maxmemory-policy allkeys-lru"),
        new("Appwrite", "redis-server --maxmemory 512mb --maxmemory-policy allkeys-lru --maxmemory-samples 5",
            "redis-cli ping", "maxmemory-samples 5"),
        new("Immich, Mastodon, n8n, Paperless", "redis-server", "redis-cli ping || exit 1", "protected-mode no"),
        new("Nextcloud", "sh -c 'exec redis-server --requirepass \"$REDIS_HOST_PASSWORD\" --loglevel warning'",
            "redis-cli -a \"$REDIS_HOST_PASSWORD\" PING | grep PONG", "requirepass secret")
        {
            Engine = "--user redis --cap-drop CAP_NET_RAW --env REDIS_HOST_PASSWORD=secret",
            IsReadOnly = true,
        },
        new("Authentik", "--save 60 1 --loglevel warning", Ping, "save 60 1"),

        // The file is mounted but not shipped, so the engine creates a directory.
        new("Outline", "redis-server /srv/redis.conf", "redis-cli ping", "protected-mode no")
        {
            Engine = "--env PORT=3000",
            Mount = "mkdir redis.conf",
        },
        new("GitLab", "'--loglevel warning'", Ping, "loglevel warning"),
        new("Dify", "redis-server --requirepass secret", Ping, "requirepass secret")
        {
            Engine = "--env REDISCLI_AUTH=secret",
        },
        new("Chatwoot, without a password", "sh -c 'redis-server --requirepass \"$REDIS_PASSWORD\"'", Ping,
            "protected-mode no"),
        new("Twenty", "--maxmemory-policy noeviction", "redis-cli --raw incr ping", "maxmemory-policy noeviction"),
        new("Zulip, mailcow", "sh -euc 'printf \"requirepass secret\\nuser quota on nopass ~QW_* -@all +get\\n\" "
            + ">/tmp/redis.conf; exec redis-server /tmp/redis.conf'",
            "redis-cli -a secret acl getuser quota | grep QW_", "requirepass secret"),
    ];

    /// <summary>The options of the engine.</summary>
    public string Engine { get; init; } = "";

    public bool IsReadOnly { get; init; }

    /// <summary>VALKEY_EXTRA_FLAGS.</summary>
    public string ExtraFlags { get; init; } = "";

    /// <summary>A command line that creates the mounted files in the volume.</summary>
    public string Mount { get; init; } = "true";

    public override string ToString() => Name;
}
