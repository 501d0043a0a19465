using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Creates the users of docs/users-and-passwords.md verbatim.</summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class SecurityWalkTests
{
    [Test]
    public async Task Users_AreCreated_AndTheApplicationsCanRunAClient()
    {
        using Machines machines = await Machines.StartAsync(1, machine => $"10.0.0.{machine}");
        await machines.LeaveRunningAsync(1, new Example("redis-raft-server --dir /var/lib/redis-raft "
            + "--raft.bootstrap 10.0.0.1:6379 --raft.addr 10.0.0.1:6379 --protected-mode no", ""));
        await machines.ExpectAsync(1, "redis-cli SET a 1", "OK");
        foreach (Example example in Page.ReadAll("users-and-passwords.md").Examples("Passwords and users"))
            await machines.FollowAsync(1, example);

        foreach (string request in (string[])["PING", "INFO", "ROLE", "MULTI", "EVAL return 0", "CLIENT SETNAME a",
            "SUBSCRIBE app:news", "SENTINEL MASTERS", "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"])
        {
            await machines.FollowAsync(1, new Example($"redis-cli ACL DRYRUN app {request}", "OK"));
        }
    }
}
