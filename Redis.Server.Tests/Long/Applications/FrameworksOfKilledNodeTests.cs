using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// .NET frameworks with the addresses of all nodes and no options. They use the first node, which leads and is killed.
/// </summary>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class FrameworksOfKilledNodeTests() : Failovers(kills: 1)
{
    protected override IReadOnlyDictionary<string, Starter> Applications { get; } =
        new[] { "Orleans", "Hangfire", "SignalR" }.ToDictionary(name => name, Starter (name) => (nodes, _) =>
            FrameworkProgram.StartAsync(name, string.Join(',', nodes.Select(node => node.Address))));

    // A job that one of Hangfire's two workers was fetching is requeued only after its invisibility timeout. SignalR's
    // backplane drops messages until it has subscribed at another node.
    [TestCase("Orleans", 0)]
    [TestCase("Hangfire", 2)]
    [TestCase("SignalR", int.MaxValue)]
    public Task Continues(string framework, int mayLose) => CheckAsync(framework, mayLose);
}
