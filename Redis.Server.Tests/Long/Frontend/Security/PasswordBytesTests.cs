using System.Globalization;
using System.Text;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// A password is a byte string that every input and output path preserves. In these tests each char of a request stands
/// for one byte.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class PasswordBytesTests
{
    private static readonly string Umlaut = Bytes("Schlüssel");
    private const string NoUtf8 = "p\u00E4ss \u00FF";

    private string _directory = null!;
    private string _file = null!;
    private int _port;

    [SetUp]
    public async Task WriteFileAsync()
    {
        _directory = Directory.CreateTempSubdirectory("password-").FullName;
        _file = Path.Combine(_directory, "redis.conf");
        _port = LoopbackPorts.Next();
        await File.WriteAllBytesAsync(_file,
            Encoding.Latin1.GetBytes($"bind 127.0.0.1\ndir {_directory}\nrequirepass \"{NoUtf8}\"\n"));
    }

    [TearDown]
    public void Delete() => Directory.Delete(_directory, recursive: true);

    [Test]
    public async Task APassword_AuthenticatesAsSet_AndRoundTripsThroughTheFile()
    {
        using (ServerProcess server = Start())
        {
            using TestClient admin = await LoginAsync(NoUtf8);
            Assert.That(await admin.AskAsync("CONFIG", "GET", "requirepass"), Is.EqualTo($"[$requirepass, ${NoUtf8}]"));
            Assert.That(await admin.AskAsync("CONFIG", "SET", "requirepass", Umlaut, "masterauth", NoUtf8),
                Is.EqualTo("+OK"));
            Assert.That(await admin.AskAsync("ACL", "SETUSER", Umlaut, "on", ">" + NoUtf8, $"~{Umlaut}*", "+@all"),
                Is.EqualTo("+OK"));
            using TestClient again = await LoginAsync(Umlaut);
            Assert.That(await again.AskAsync("CONFIG", "REWRITE"), Is.EqualTo("+OK"));
            Assert.That(await again.AskAsync("CONFIG", "REWRITE"), Is.EqualTo("+OK"));
            server.Kill();
        }

        using (ServerProcess server = Start())
        {
            using TestClient admin = await LoginAsync(Umlaut);
            Assert.That(await admin.AskAsync("CONFIG", "GET", "masterauth"), Is.EqualTo($"[$masterauth, ${NoUtf8}]"));
            Assert.That(await admin.AskAsync("AUTH", Umlaut, NoUtf8), Is.EqualTo("+OK"));
            Assert.That(await admin.AskAsync("ACL", "LIST"), Does.Contain($"~{Umlaut}*"));
            server.Kill();
        }
    }

    /// <summary>As a shell passes $'p\xe4ss'.</summary>
    [Test]
    [Platform("Linux")]
    public async Task TheCommandLine_TakesBytes()
    {
        string script = Path.Combine(_directory, "start.sh");
        await File.WriteAllBytesAsync(script,
            Encoding.Latin1.GetBytes($"exec '{ServerProcess.Program}' '{_file}' --port {_port} --requirepass 'x{NoUtf8}' --masterauth ''\n"));
        using ExternalProcess server = ExternalProcess.Start(new("/bin/sh", [script]));
        using TestClient admin = await LoginAsync("x" + NoUtf8);
    }

    private static string Bytes(string text) => Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text));

    private ServerProcess Start() =>
        ServerProcess.Start(_file, "--port", _port.ToString(CultureInfo.InvariantCulture),
            "--raft.addr", $"127.0.0.1:{_port}");

    private Task<TestClient> LoginAsync(string password) => Eventually.GetAsync("the server", async () =>
    {
        try
        {
            return await TestClient.ConnectAsync(_port, ClientProfile.Plain with { Login = [password] });
        }
        catch (System.Net.Sockets.SocketException)
        {
            return null;
        }
    });
}
