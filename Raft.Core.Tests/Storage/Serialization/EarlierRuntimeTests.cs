using System.Collections;
using System.Collections.Specialized;
using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using System.Runtime.Serialization;
using System.Security.Claims;
using System.Text;
using System.Text.Json;
using System.Xml.Linq;
using Microsoft.AspNetCore.Components;
using NUnit.Framework;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>
/// The framework's types, as release 0.14.0 has stored them on .NET 10. The archive holds the program. A value that is
/// stored again with the same bytes also opens after a rollback.
/// </summary>
public sealed class EarlierRuntimeTests
{
    private const string PathKey = "System.IO.DirectoryNotFoundException.DirectoryPath";

    private static readonly string[] RemovedTypes =
        ["Microsoft.AspNetCore.Mvc.CompatibilityVersion", "Microsoft.Extensions.Validation.ValidationErrorContext"];

    // The root type leads to the assemblies of the classes that the samples name.
    private readonly ImageFormat _format = Images.Of(typeof((XElement, Claim)));

    /// <summary>All public types that are stored by their fields, and all members of public enums.</summary>
    [Test]
    [LongInGate]
    public void EveryType_Opens_AndIsStoredAsBefore()
    {
        string[][] samples = ReadSamples("types.txt");
        List<string> missing = [], changed = [];
        foreach (string[] sample in samples)
        {
            if (Type.GetType(sample[0]) is not { } type)
                missing.Add(sample[0].Split(',', '[')[0]);
            else if (Write(Read(sample[1], type), type) != sample[1])
                changed.Add(type.Name);
        }

        Assert.That(samples, Has.Length.GreaterThan(1300));
        Assert.That(missing, Is.EquivalentTo(RemovedTypes));

        // It has lost a field. It is the mechanism of a running task, and no data.
        Assert.That(changed, Is.EqualTo(new[] { "ManualResetValueTaskSourceCore`1" }));
    }

    /// <summary>Scalars, collections, types that are stored as parts, and those with internal classes.</summary>
    [Test]
    [LongInGate]
    public void EveryValue_MeansTheSame_AndIsStoredAsBefore()
    {
        string[][] samples = ReadSamples("values.txt");
        Assert.That(samples, Has.Length.GreaterThan(140));
        using IDisposable scope = Assert.EnterMultipleScope();
        foreach (string[] sample in samples)
        {
            Type type = Type.GetType(sample[0], throwOnError: true)!;
            object value = Read(sample[1], type);

            // These have other layouts in each process, or texts that .NET 11 refuses.
            if (value is not (Uri or NameValueCollection or StringDictionary))
                Assert.That(Write(value, type), Is.EqualTo(sample[1]), type.Name);

            Assert.That(Uri.EscapeDataString(Describe(value)), Is.EqualTo(sample[2]), sample[1]);
        }
    }

    [Test]
    public void AFieldThatAnExceptionHasGained_IsKept_InAFormThatTheEarlierReleaseReads()
    {
        MissingFolderException original = new("/missing");
        original.Data["attempt"] = 3;
        string image = Write(original, typeof(MissingFolderException));
        Assert.That(image, Does.Contain(PathKey).And.Not.Contain("\"DirectoryPath\""));

        MissingFolderException read = (MissingFolderException)Read(image, typeof(MissingFolderException));
        Assert.That(read.DirectoryPath, Is.EqualTo("/missing"));
        Assert.That(read.Data.Keys, Is.EqualTo(original.Data.Keys).And.EqualTo(new[] { "attempt" }));
    }

    [Test]
    public void AFieldThatAStructHasGained_IsStoredOnceItIsSet()
    {
        NavigationOptions options = new() { RelativeToCurrentUri = true };
        Assert.That(Images.Restore(options).RelativeToCurrentUri, Is.True);
    }

    [Test]
    public void AnUnknownFieldOfTheFramework_IsDropped_UnlessItHasData()
    {
        string image = Write(new IOException("failed"), typeof(IOException));
        Assert.That(((Exception)Read(With("null"), typeof(IOException))).Message, Is.EqualTo("failed"));
        Assert.That(() => Read(With("7"), typeof(IOException)),
            Throws.TypeOf<SerializationException>().With.Message.Contains("_later"));

        string With(string value) => image.Replace("}]", $",\"_later\":{value}}}]");
    }

    [Test]
    public void MissingFields_AreZero_OnlyInAStructOrAnException_ThatHasOthers()
    {
        Assert.That(Read("""[{"X":1,"Y":2}]""", typeof(System.Numerics.Vector3)),
            Is.EqualTo(new System.Numerics.Vector3(1, 2, 0)));
        Assert.That(Read("""[{"_message":"a"}]""", typeof(FileNotFoundException)), Has.Message.EqualTo("a"));
        Assert.Throws<SerializationException>(() => Read("[{}]", typeof(System.Numerics.Vector3)));
        Assert.Throws<SerializationException>(() => Read("""[{"count":0}]""", typeof(LinkedList<int>)));
    }

    [TestCase("mailto: ", "mailto:")]
    [TestCase("file://\u200E/a", "file:///a")]
    [TestCase("file:///\u200E", "file:///\u200E")]
    [TestCase(" HTTP://a/b ", " HTTP://a/b ")]
    public void AUri_KeepsItsText_UnlessNet10RefusesThat(string text, string stored) =>
        Assert.That(Images.Restore(new Uri(text)).OriginalString, Is.EqualTo(stored));

    [Test]
    public void AZoneThatNet10WouldMisread_IsStoredSoThatItsIdIsLookedUp()
    {
        TimeZoneInfo zone = TimeZoneInfo.FindSystemTimeZoneById("America/Santiago");
        string text = JsonElement.Parse(Write(zone, typeof(TimeZoneInfo)))[0].GetString()!;

        Assert.That(text.Split(';')[0], Is.EqualTo(zone.Id));
        Assert.Throws<SerializationException>(() => TimeZoneInfo.FromSerializedString(text));
        Assert.That(Images.Restore(zone).HasSameRules(zone));
        Assert.That(StoredZones.Parse(text.Replace("America/", "Unknown/")).Id, Is.EqualTo("Unknown/Santiago"));
    }

    private static string Describe(object? value) => value switch
    {
        Uri { IsAbsoluteUri: true } uri => uri.AbsoluteUri,
        Exception exception => $"{exception.GetType()} {exception.Message} {exception.HResult}",
        Random random => string.Create(CultureInfo.InvariantCulture, $"{random.Next()} {random.NextDouble()}"),
        TimeZoneInfo zone => $"{zone.Id} {zone.GetUtcOffset(DateTime.UnixEpoch)}",
        IEnumerable items and not string => string.Join(',', items.Cast<object>().Select(Describe)),
        _ => string.Create(CultureInfo.InvariantCulture, $"{value}"),
    };

    // A line has a type, an image, and perhaps a description of the value.
    private static string[][] ReadSamples(string name)
    {
        string path = SourceTree.PathOf("Raft.Core.Tests", "Releases", $"runtime-{Released.V0140}.tar.gz");
        using GZipStream tar = new(File.OpenRead(path), CompressionMode.Decompress);
        using TarReader archive = new(tar);
        TarEntry entry;
        do
            entry = archive.GetNextEntry()!;
        while (Path.GetFileName(entry.Name) != name);

        using StreamReader text = new(entry.DataStream!);
        return [.. text.ReadToEnd().TrimEnd('\n').Split('\n').Select(line => line.Split('\t'))];
    }

    private object Read(string image, Type type) => _format.Read(Encoding.UTF8.GetBytes(image), PlaceOf(type))!;

    private string Write(object value, Type type) =>
        Encoding.UTF8.GetString(ImageFormat.ToBytes(new ImageWriter(_format), value, PlaceOf(type)));

    private Place PlaceOf(Type type) => new(_format.Catalog, type, "");

    private sealed class MissingFolderException(string path) : DirectoryNotFoundException("No folder.", path);
}
