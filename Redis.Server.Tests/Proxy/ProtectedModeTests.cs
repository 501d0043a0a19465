using System.Net;
using NUnit.Framework;
using Redis.Server.Tools.Proxy;

namespace Redis.Server.Tests.Proxy;

internal sealed class ProtectedModeTests
{
    [TestCase("127.0.0.1", true)]
    [TestCase("127.0.0.2", true)]
    [TestCase("::1", true)]
    [TestCase("::ffff:127.0.0.1", true)]
    [TestCase("192.0.2.1", false)]
    [TestCase("::ffff:192.0.2.1", false)]
    [TestCase("2001:db8::1", false)]
    public void OnlyLocalClients_AreAdmitted_UnlessTheModeIsOff(string address, bool isLocal)
    {
        ProxyListener.Settings settings = new(6379, ["*"], "", UnixFileMode.None, IsProtected: true);
        IPEndPoint client = new(IPAddress.Parse(address), 50_000);
        Assert.That(settings.Admits(client), Is.EqualTo(isLocal));
        Assert.That((settings with { IsProtected = false }).Admits(client));
    }
}
