using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Chaos;

/// <summary>One cluster, or several that share the slots. Each has a network of its own.</summary>
internal sealed class ChaosGroups(params IReadOnlyList<ChaosCluster> groups) : IDisposable
{
    // The second group's node numbers start at 101.
    private const int NumbersOfAGroup = 100;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(5);

    public IReadOnlyList<ChaosCluster> Groups => groups;

    public IReadOnlyList<ChaosNode> Members => [.. groups.SelectMany(group => group.Members)];

    /// <param name="groups">The number of groups; the slots are divided evenly.</param>
    /// <param name="nodes">The number of nodes per group.</param>
    /// <param name="options">Options for every node.</param>
    public static async Task<ChaosGroups> FormAsync(int groups, int nodes, params string[] options)
    {
        if (groups == 1)
            return new ChaosGroups(await ChaosCluster.FormAsync(nodes, hasDisks: true, options));

        Task<ChaosCluster>[] forming = [.. Enumerable.Range(0, groups).Select(group => ChaosCluster.FormAsync(
            nodes, hasDisks: true,
            [.. options, "--raft.sharding", "yes", "--raft.shardgroup-update-interval", "500", "--raft.slot-config",
                $"{group * KeySlot.Count / groups}:{((group + 1) * KeySlot.Count / groups) - 1}"],
            firstNumber: (group * NumbersOfAGroup) + 1))];
        ChaosGroups formed = new(await Task.WhenAll(forming));
        GroupLinking.LinkAll(NodeAccess.Plain, [.. formed.Groups.Select(group => group.Members[0].Proxy.Address)]);
        return formed;
    }

    /// <summary>The group that serves a key, once no slot is migrating.</summary>
    public async Task<ChaosCluster> OwnerAsync(string key) => groups.Count == 1 ? groups[0]
        : groups[(await OwnersAsync())[KeySlot.Of(System.Text.Encoding.ASCII.GetBytes(key))]];

    /// <summary>The owner of each slot, once all groups agree and every slot has an owner.</summary>
    public async Task<int[]> OwnersAsync()
    {
        string agreed = await AgreedAsync(async leader =>
            await leader.TryAskAsync(MaxWait, "CLUSTER", "NODES") is ['$', .. string nodes]
            && MappedGroup.Parse(nodes, out _) is var map && map.Count == groups.Count && !map.Any(one => one.IsMoving)
                ? string.Join('|', groups.Select(group => string.Join(' ', map
                    .Where(one => one.Addresses.Contains(group.Members[0].Proxy.Address)).SelectMany(one => one.Slots))))
                : null);
        (int Slot, int Group)[] owners = [..
            from share in agreed.Split('|').Index()
            from range in share.Item.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            let ends = Array.ConvertAll(range.Split('-'), int.Parse)
            from slot in Enumerable.Range(ends[0], ends[^1] - ends[0] + 1)
            orderby slot
            select (slot, share.Index)];
        return owners.Select(owner => owner.Slot).SequenceEqual(Enumerable.Range(0, KeySlot.Count))
            ? [.. owners.Select(owner => owner.Group)]
            : throw new InvalidOperationException($"Not every slot has one group: {agreed}");
    }

    /// <summary>Polls the leaders of all groups until they give the same non-null answer.</summary>
    public async Task<string> AgreedAsync(Func<ChaosNode, Task<string?>> ask)
    {
        string?[] said = [];
        try
        {
            return await Eventually.GetAsync("the groups to agree", async () =>
            {
                said = await Task.WhenAll(groups.Select(async group => await ask(await group.LeaderAsync())));
                return said.Distinct().Count() == 1 ? said[0] : null;
            });
        }
        catch (TimeoutException exception)
        {
            throw new TimeoutException($"The groups say:\n{string.Join('\n', said)}", exception);
        }
    }

    public void ReportIfFailed()
    {
        foreach (ChaosCluster group in groups)
            group.ReportIfFailed();
    }

    public void Dispose()
    {
        foreach (ChaosCluster group in groups)
            group.Dispose();
    }
}
