using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Tools;

/// <summary>The node on which <c>recover</c> and <c>restore --until</c> replay a log.</summary>
internal sealed class IsolatedNodeTests
{
    [Test]
    [Category("Threads")]
    public async Task ASlowReplay_KeepsTheOptionsOfTheLog()
    {
        using TemporaryDirectory directory = new();
        using (IsolatedNode original = await OpenAsync(directory.Path, "--once-retention", "77777"))
        {
            await original.BootstrapAsync();
            await original.RecoverAloneAsync();
        }

        using IsolatedNode replay = await OpenAsync(directory.Path);
        await replay.RecoverAloneAsync();
        int ticks = 0;
        replay.Replica.Ticked += () => Interlocked.Increment(ref ticks);
        await Eventually.TrueAsync("ticks", () => Task.FromResult(Volatile.Read(ref ticks) >= 2));
        await replay.RecoverAloneAsync();

        Assert.That(replay.State.Options.OnceRetention, Is.EqualTo(77_777_000));
    }

    private static async Task<IsolatedNode> OpenAsync(string directory, params string[] options)
    {
        IsolatedNode node = new(CommandLine.Parse(
            ModuleList.All, ["--dir", directory, "--raft.addr", "127.0.0.1:1", .. options], TextReader.Null));
        await node.OpenAsync();
        return node;
    }
}
