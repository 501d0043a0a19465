using NUnit.Framework;

namespace Redis.Server.Tests;

/// <summary>Ends the real redis-servers after the last test.</summary>
[SetUpFixture]
internal sealed class OracleTearDown
{
    [OneTimeTearDown]
    public void Stop()
    {
        OracleServer.StopAll();
        ReferenceRedis.SaveRecordings();
    }
}
