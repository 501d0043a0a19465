using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>A file means the same whatever encoding and line endings an editor saves it with.</summary>
internal sealed class FileEncodingTests
{
    private const string Options = "# my node\ntimeout 7\n\nrequirepass \"Schlüssel 1\"\nmasteruser é\n";
    private const string Users = "user default on >Schlüssel ~* +@all\n\nuser Zoë off ~ü* +get\n";

    private string _file = null!;

    public static IEnumerable<TestCaseData<Func<string, byte[]>>> Forms()
    {
        yield return Form("as it is", Encoding.UTF8.GetBytes);
        yield return Form("byte-order mark", text => [.. Encoding.UTF8.Preamble, .. Encoding.UTF8.GetBytes(text)]);
        yield return Form("UTF-16", text => [.. Encoding.Unicode.Preamble, .. Encoding.Unicode.GetBytes(text)]);
        yield return Form("UTF-16, big end first",
            text => [.. Encoding.BigEndianUnicode.Preamble, .. Encoding.BigEndianUnicode.GetBytes(text)]);
        yield return Form("CR LF",
            text => Encoding.UTF8.GetBytes(text.Replace("\n", "\r\n", StringComparison.Ordinal)));
        yield return Form("CR", text => Encoding.UTF8.GetBytes(text.Replace('\n', '\r')));
        yield return Form("CR, and a line that was added with LF",
            text => Encoding.UTF8.GetBytes(text.TrimEnd().Replace('\n', '\r') + "\n"));
        yield return Form("no end of the last line", text => Encoding.UTF8.GetBytes(text.TrimEnd()));
    }

    [SetUp]
    public void Create() => _file = Path.GetTempFileName();

    [TearDown]
    public void Delete() => File.Delete(_file);

    [TestCaseSource(nameof(Forms))]
    public void AConfigurationFile_IsParsedTheSame(Func<string, byte[]> save)
    {
        File.WriteAllBytes(_file, save(Options));
        ServerOptions options = CommandLine.Parse(ModuleList.All, [_file], TextReader.Null);
        Assert.That(options.Table.Get(["timeout", "requirepass", "masteruser"]).Select(found => found.Value),
            Is.EquivalentTo(new[] { "7", "Schlüssel 1", "é" }));

        ServerOptions typed = CommandLine.Parse(ModuleList.All, ["-"],
            new LazyTextReader("standard input", () => File.OpenRead(_file)));
        Assert.That(typed.Table.Get(["*"]), Is.EqualTo(options.Table.Get(["*"])));
    }

    [TestCaseSource(nameof(Forms))]
    public void AnAclFile_IsParsedTheSame(Func<string, byte[]> save)
    {
        File.WriteAllBytes(_file, save(Users));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--aclfile", _file], TextReader.Null);
        UserDirectory users = new(new CommandTable(ReplicatedCommands.Rows), options.Security);
        ConfiguredUsers.Load(users, options);
        Assert.That(users.All, Has.Count.EqualTo(2));
        Assert.That(users.Authenticate("default"u8, "Schlüssel"u8), Is.Not.Null);
        Assert.That(users.Find("Zoë"u8)!.Rights.Selectors[0].Keys[0].Glob, Is.EqualTo("ü*"u8.ToArray()));
    }

    [Test]
    public void AFileWithZeroBytes_IsRefused_WithTheCause()
    {
        File.WriteAllBytes(_file, Encoding.Unicode.GetBytes(Options));
        const string Cause = "save it as UTF-8";
        Assert.That(() => CommandLine.Parse(ModuleList.All, [_file], TextReader.Null),
            Throws.TypeOf<ConfigurationException>().With.Message.Contains(Cause));
        Assert.That(() =>
            CommandLine.Parse(ModuleList.All, ["-"], new LazyTextReader("standard input", () => File.OpenRead(_file))),
            Throws.TypeOf<ConfigurationException>().With.Message.Contains(Cause));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--aclfile", _file], TextReader.Null);
        Assert.That(() => ConfiguredUsers.Load(new UserDirectory(new CommandTable(ReplicatedCommands.Rows), options.Security),
            options), Throws.TypeOf<ConfigurationException>().With.Message.Contains(Cause));
    }

    [Test]
    public void LinesWithInvalidUtf8_AreReported()
    {
        File.WriteAllBytes(_file,
            Encoding.Latin1.GetBytes("# für mich\nrequirepass \"\\xe4 meant\"\nmasterauth Schlüssel\n"));
        Assert.That(CommandLine.Parse(ModuleList.All, [_file], TextReader.Null).InvalidUtf8Locations,
            Is.EqualTo(new[] { $"{_file}, line 3" }));
        File.WriteAllBytes(_file, Encoding.Latin1.GetBytes(Users));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--aclfile", _file], TextReader.Null);
        ConfiguredUsers.Load(new UserDirectory(new CommandTable(ReplicatedCommands.Rows), options.Security), options);
        Assert.That(options.InvalidUtf8Locations, Is.EqualTo(new[] { $"{_file}, line 1", $"{_file}, line 3" }));
        File.WriteAllText(_file, Users + "user \U0001F480 off\n");
        Assert.That(CommandLine.Parse(ModuleList.All, [_file], TextReader.Null).InvalidUtf8Locations, Is.Empty);
    }

    private static TestCaseData<Func<string, byte[]>> Form(string name, Func<string, byte[]> save) =>
        new(save) { TestName = $"{{m}}({name})" };
}
