using NUnit.Framework;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

internal sealed class StoreActivityTests
{
    [Test]
    public void TheObstacle_IsThatOfTheLatestAttempt() => SimulatedProgram.Run(() =>
    {
        StoreActivity activity = new();
        foreach (string failure in (string[])["no space", "no access", ""])
        {
            activity.Begin();
            Platform.Sleep(12_000);
            Assert.That(activity.Obstacle, Does.Contain("running for 12 s"));

            activity.End(failure);
            Assert.That(activity.Obstacle, failure.Length == 0 ? Is.Null : Does.EndWith(failure));
        }
    });
}
