using System.Globalization;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Compares some keys of each side with the other side, while applications write.</summary>
/// <param name="site">The servers.</param>
/// <param name="isClusterMaster">Whether the old master follows the cluster, and not the other way round.</param>
/// <param name="catchUp">Waits until the replica has what its master has now.</param>
internal sealed class KeySample(MigrationSite site, bool isClusterMaster, Action catchUp)
{
    private const int KeysPerSide = 100, KeysForTypes = 1000;

    // A key may change and change back between two reads, but hardly in every round.
    private const int Rounds = 10;

    // In milliseconds. The two sides have different clocks.
    private const long MinTimeToLive = 60_000;

    private RemoteServer Master => isClusterMaster ? site.Cluster.Leader : site.Source;

    private RemoteServer Replica => isClusterMaster ? site.Source : site.Cluster.Leader;

    /// <summary>The types of some keys in each database.</summary>
    public static IEnumerable<string> TypesIn(RemoteServer server) => server.Info("keyspace").Databases
        .SelectMany(database => Read(server, database, Scan(server, database, KeysForTypes).Select(TypeOf)))
        .Select(reply => reply.Text).Distinct();

    /// <exception cref="IOException">A key differs, or a side has not answered.</exception>
    public void Compare()
    {
        catchUp();
        bool hasExpireTime = SourceChecks.CanFollowCluster(site.Source.Info("server"));
        string[] ownKeys = [site.Cluster.Option("change-stream")];
        int compared = 0;
        foreach (long database in Master.Info("keyspace").Databases.Union(Replica.Info("keyspace").Databases))
        {
            string[] keys =
                [.. Scan(Master, database, KeysPerSide).Union(Scan(Replica, database, KeysPerSide)).Except(ownKeys)];
            CompareReplies(database, ChooseRequests(database, keys, hasExpireTime));
            compared += keys.Length;
        }

        site.Report($"a sample of both sides agrees (keys: {compared})");
    }

    private static string[] TypeOf(string key) => ["TYPE", key];

    private static IEnumerable<string> Scan(RemoteServer server, long database, int count) =>
        Read(server, database, [["SCAN", "0", "COUNT", $"{count}"]])[0].Items[1].Items.Select(key => key.Text);

    private static RespReply[] Read(RemoteServer server, long database, IEnumerable<string[]> requests)
    {
        string[][] select = database == 0 ? [] : [["SELECT", $"{database}"]];
        IReadOnlyList<RespReply> replies = server.CallAll([.. select, .. requests]);

        // A key may have changed its type meanwhile.
        RespReply? refusal = replies.FirstOrDefault(
            reply => reply.IsError && !reply.Text.StartsWith("WRONGTYPE", StringComparison.Ordinal));
        return refusal is null ? [.. replies.Skip(select.Length)]
            : throw new IOException($"the tool cannot read a sample of the keys of {server}: {refusal.Text}");
    }

    /// <summary>Asks for what <see cref="RequestsFor"/> needs to know about a value.</summary>
    private static string[] PreviewOf(string key, RespReply type) => type.Text switch
    {
        "string" => ["GETRANGE", key, "0", "3"],
        "hash" => ["HRANDFIELD", key, "10"],
        "set" => ["SRANDMEMBER", key, "10"],
        _ => TypeOf(key),
    };

    /// <summary>Reads the size and a part of a value, in such a way that neither encoding nor order matters.</summary>
    private static string[][] RequestsFor(string key, string type, RespReply preview) => type switch
    {
        "string" when preview.Text != "HYLL" => [["STRLEN", key], ["GETRANGE", key, "0", "999"]],
        "list" => [["LLEN", key], ["LRANGE", key, "0", "9"]],
        "hash" => [["HLEN", key], ["HMGET", key, "", .. preview.Items.Select(field => field.Text)]],
        "set" => [["SCARD", key], ["SMISMEMBER", key, "", .. preview.Items.Select(member => member.Text)]],
        "zset" => [["ZCARD", key], ["ZRANGE", key, "0", "9", "WITHSCORES"]],
        "stream" => [["XLEN", key], ["XREVRANGE", key, "+", "-", "COUNT", "1"]],
        _ => [],
    };

    private static string[] ReadTexts(RemoteServer server, long database, string[][] requests)
    {
        return [.. Read(server, database, requests).Zip(requests, (reply, request) =>
            request[0] == "ZRANGE" ? string.Join(' ', reply.Items.Select(Normalize)) : $"{reply}")];

        // Releases of Redis print a score with different digits.
        static string Normalize(RespReply item) =>
            double.TryParse(item.Text, CultureInfo.InvariantCulture, out double score) ? $"{score + 0.0}" : item.Text;
    }

    private string[][] ChooseRequests(long database, string[] keys, bool hasExpireTime)
    {
        RespReply[] types = Read(Master, database, keys.Select(TypeOf));
        RespReply[] lifetimes = Read(Master, database, keys.Select(key => new[] { "PTTL", key }));
        RespReply[] previews = Read(Master, database, keys.Zip(types, PreviewOf));
        List<string[]> requests = [];
        foreach ((int i, string key) in keys.Index())
        {
            if (InfoFields.ParseNumber(lifetimes[i].Text) is >= 0 and < MinTimeToLive)
                continue;

            requests.AddRange([TypeOf(key), .. RequestsFor(key, types[i].Text, previews[i])]);
            if (hasExpireTime)
                requests.Add(["PEXPIRETIME", key]);
        }

        return [.. requests];
    }

    private void CompareReplies(long database, string[][] suspects)
    {
        for (int round = 1; suspects.Length > 0; round++)
        {
            if (round > Rounds)
            {
                throw new IOException($"{site.Source} and the cluster differ in the key '{suspects[0][1]}' of database "
                    + $"{database} ({suspects[0][0]}). Write that key again at {Master}, and find out why");
            }

            if (round > 1)
                site.Pause();

            string[] before = ReadTexts(Master, database, suspects);
            catchUp();
            string[] copied = ReadTexts(Replica, database, suspects);
            string[] after = ReadTexts(Master, database, suspects);
            suspects = [.. suspects.Where((_, i) => before[i] == after[i] && before[i] != copied[i])];
        }
    }
}
