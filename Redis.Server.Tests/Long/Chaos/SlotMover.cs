using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// An operator that continuously migrates slots between groups with the reshard subcommand. It interrupts migrations,
/// and later resumes or reverts them.
/// </summary>
internal sealed class SlotMover(ChaosGroups groups, IReadOnlyList<int> slots, Random random, Journal journal)
{
    private const int OtherSlots = 20;

    /// <summary>The number of successful runs.</summary>
    public int Moves { get; private set; }

    public async Task RunAsync(CancellationToken end)
    {
        while (!end.IsCancellationRequested)
        {
            using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(end);
            if (random.Next(4) == 0)
                stop.CancelAfter(random.Next(5, 300));
            await MoveAsync(random.Next(5) == 0 ? ["--back"] : Some(), stop.Token);
            await Task.Delay(random.Next(0, 200), CancellationToken.None);
        }
    }

    /// <summary>After the faults have ended, gives every slot a group that serves it.</summary>
    public Task FinishAsync() =>
        Eventually.TrueAsync("all slots to be somewhere", () => MoveAsync(Some(), CancellationToken.None));

    private async Task<bool> MoveAsync(string[] what, CancellationToken stop)
    {
        if (groups.Members.Where(node => node.IsUp).ToArray() is not { Length: > 0 } running)
            return false;
        string[] arguments = [running[random.Next(running.Length)].Proxy.Address, .. what];
        using StringWriter output = new();
        journal.Note($"reshard {string.Join(' ', arguments)}");
        int code = await Task.Run(() => Tool.Run("reshard", arguments, output, stop),
            CancellationToken.None);
        journal.Note($"reshard has ended with {code}: {$"{output}".ReplaceLineEndings("; ")}");
        Moves += code == ExitCode.Success ? 1 : 0;
        return code == ExitCode.Success;
    }

    /// <summary>Some of the slots that clients use, and others around them.</summary>
    private string[] Some()
    {
        ChaosCluster target = groups.Groups[random.Next(groups.Groups.Count)];
        int first = random.Next(0, KeySlot.Count - OtherSlots);
        IEnumerable<string> given = slots.Where(_ => random.Next(2) == 0).Select(slot => $"{slot}-{slot}")
            .Append($"{first}-{first + OtherSlots - 1}");
        return ["--slots", string.Join(',', given), "--to", target.Members[0].Proxy.Address];
    }
}
