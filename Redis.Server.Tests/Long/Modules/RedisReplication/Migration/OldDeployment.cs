using NUnit.Framework;
using Redis.Server.Modules.RedisReplication.Migration;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>A master, a replica and Sentinels. With an authority, they use TLS, passwords and ACL users.</summary>
internal sealed class OldDeployment(string program, TestAuthority? authority) : IDisposable
{
    public const string Name = "mymaster";
    public const string Password = "old-secret", SentinelPassword = "sentinel-secret";
    public const int DownAfter = 3000;

    private const string ReplicaPassword = "replica-secret", WatcherPassword = "watcher-secret";

    private readonly List<RealRedis> _all = [];

    public RealRedis Master => _all[0];

    public RealRedis Replica => _all[1];

    public RealRedis[] Servers => [Master, Replica];

    public RealRedis[] Sentinels => [.. _all.Skip(2)];

    public TestAuthority? Authority => authority;

    public async Task StartAsync(int sentinels)
    {
        string[] logins = authority is null ? [] :
        [
            $"requirepass {Password}", "masteruser replica", $"masterauth {ReplicaPassword}",
            $"user replica on >{ReplicaPassword} +psync +replconf +ping",
            $"user watcher on >{WatcherPassword} &{SentinelGroup.HelloChannel} +multi +slaveof +ping +exec +subscribe "
                + "+config|rewrite +role +publish +info +client|setname +client|kill +script|kill",
        ];
        await AddAsync(Password, logins);
        await AddAsync(Password, [.. logins, $"replicaof 127.0.0.1 {Master.Port}"]);
        await Master.WaitForReplicaAsync();
        string[] secrets = authority is null ? [] :
        [
            $"requirepass {SentinelPassword}", $"sentinel auth-user {Name} watcher",
            $"sentinel auth-pass {Name} {WatcherPassword}",
        ];
        for (int i = 0; i < sentinels; i++)
        {
            RealRedis sentinel = await AddAsync(SentinelPassword,
            [
                $"sentinel monitor {Name} 127.0.0.1 {Master.Port} {(sentinels / 2) + 1}",
                $"sentinel down-after-milliseconds {Name} {DownAfter}", .. secrets,
            ], "--sentinel");

            // This only shortens the waits before the cut-over. During a failover, it is the period anyway.
            Assert.That(await sentinel.AskAsync("SENTINEL", "DEBUG", "INFO-PERIOD", "1000"), Is.EqualTo("+OK"));
        }

        await UntilAllSentinelsAsync("to know all servers", async sentinel =>
            (await ListAsync(sentinel, "SENTINELS")).Count(IsUp) == sentinels - 1
            && (await ListAsync(sentinel, "REPLICAS")).Any(IsUp));
    }

    /// <summary>The reply to SENTINEL MASTERS, REPLICAS or SENTINELS.</summary>
    public static async Task<Dictionary<string, string>[]> ListAsync(RealRedis sentinel, string kind)
    {
        using TestClient client = await sentinel.ConnectAsync();
        Reply reply = await client.CallAsync(kind == "MASTERS" ? ["SENTINEL", kind] : ["SENTINEL", kind, Name]);
        return [.. reply.Elements.Select(server =>
            server.Elements.Chunk(2).ToDictionary(pair => pair[0].AsString, pair => pair[1].AsString))];
    }

    public Task UntilAllSentinelsAsync(string what, Func<RealRedis, Task<bool>> condition) =>
        Task.WhenAll(Sentinels.Select(one => Eventually.TrueAsync($"the Sentinels {what}", () => condition(one))));

    public void Report()
    {
        foreach (RealRedis server in _all)
        {
            TestContext.Out.WriteLine($"--- {server.Address}");
            TestContext.Out.WriteLine(string.Join('\n', server.Log.Split('\n').TakeLast(40)));
        }
    }

    public void Dispose() => _all.ForEach(server => server.Dispose());

    private static bool IsUp(Dictionary<string, string> server) => server["flags"] is "slave" or "sentinel";

    private async Task<RealRedis> AddAsync(string password, string[] file, params string[] options)
    {
        string[] tls = authority is null ? []
            : [.. authority.ServerOptions($"old{_all.Count}"), "--tls-auth-clients", "no", "--tls-replication", "yes"];
        ClientProfile profile = authority is null ? ClientProfile.Plain : new(authority, null, password);
        _all.Add(await RealRedis.StartWithFileAsync(program, profile, file, [.. options, .. tls]));
        return _all[^1];
    }
}
