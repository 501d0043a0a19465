using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// .NET frameworks with nothing but a follower's address, while leaders are killed: nothing is lost or done twice.
/// </summary>
[TestFixture]
[Category("Long")]
[Category("Nightly")]
internal sealed class FrameworksOfSurvivingNodeTests() : Failovers(kills: 2)
{
    private static readonly string[] Frameworks = ["Orleans", "Hangfire", "SignalR"];

    protected override bool SparesClientNode => true;

    protected override IReadOnlyDictionary<string, Starter> Applications { get; } = Frameworks.ToDictionary(
        name => name, Starter (name) => (_, port) => FrameworkProgram.StartAsync(name, $"127.0.0.1:{port}"));

    [TestCaseSource(nameof(Frameworks))]
    public Task LosesNothing(string framework) => CheckAsync(framework, mayLose: 0);
}
