namespace Redis.Server.Tests.Chaos;

/// <summary>
/// Continuously creates, changes and deletes users and function libraries, each time on a random group.
/// </summary>
internal sealed class Administrator(ChaosGroups groups, Random random, Journal journal)
{
    private const int Names = 3;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    public async Task RunAsync(CancellationToken end)
    {
        while (!end.IsCancellationRequested)
        {
            string[] order = NextOrder();
            if (await groups.Groups[random.Next(groups.Groups.Count)].FindLeaderAsync() is { } leader)
            {
                string answer = await leader.TryAskAsync(MaxWait, order);
                journal.Note($"node {leader.Number}: {string.Join(' ', order).ReplaceLineEndings(" ")} -> {answer}");
            }

            await Task.Delay(random.Next(100, 1000), CancellationToken.None);
        }
    }

    /// <summary>Waits until all groups have the same users and libraries, and returns them.</summary>
    public static async Task<string> AgreedAsync(ChaosGroups groups) => await groups.AgreedAsync(async leader =>
    {
        List<string> said = [];
        for (int name = 0; name < Names; name++)
        {
            said.Add(await leader.TryAskAsync(Eventually.Limit, "ACL", "GETUSER", $"user{name}"));
            said.Add(await leader.TryAskAsync(Eventually.Limit,
                "FUNCTION", "LIST", "LIBRARYNAME", $"library{name}", "WITHCODE"));
        }

        return said.Exists(reply => reply.StartsWith('-')) ? null : string.Join(' ', said);
    });

    private string[] NextOrder()
    {
        int name = random.Next(Names);
        return random.Next(6) switch
        {
            0 => ["ACL", "DELUSER", $"user{name}"],
            1 => ["FUNCTION", "DELETE", $"library{name}"],
            < 4 => ["ACL", "SETUSER", $"user{name}", "reset", "on", $"~{random.Next()}*"],
            _ => ["FUNCTION", "LOAD", "REPLACE", $"#!lua name=library{name}\n"
                + $"redis.register_function('function{name}', function() return {random.Next()} end)"],
        };
    }
}
