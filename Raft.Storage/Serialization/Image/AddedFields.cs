using System.Collections;
using System.Reflection;

namespace Raft.Storage.Serialization;

/// <summary>
/// Keeps the fields that .NET 11 has added to its types out of the way of release 0.14.0, which runs on .NET 10 and
/// refuses any unknown field of a framework type.
/// </summary>
/// <remarks>
/// Only the program sets such a field of a struct, so that is stored only once it is set, like any new member. The
/// runtime sets those of exceptions unasked. They are stored as entries of <see cref="Exception.Data"/>, which the
/// earlier release reads and keeps.
/// </remarks>
internal static class AddedFields
{
    private const string Globbing = "Microsoft.Extensions.FileSystemGlobbing.Internal.PatternContexts";

    private static readonly HashSet<string> Known =
    [
        "System.BadImageFormatException._requestingAssemblyChain",
        "System.IO.DirectoryNotFoundException.DirectoryPath",
        "System.IO.FileLoadException._requestingAssemblyChain",
        "System.IO.FileNotFoundException._requestingAssemblyChain",
        "Microsoft.AspNetCore.Components.NavigationOptions.RelativeToCurrentUri",
        $"{Globbing}.PatternContextLinear+FrameData.AddedStemItem",
        $"{Globbing}.PatternContextRagged+FrameData.AddedStemItem",
    ];

    public static bool Contains(FieldInfo field) => Known.Contains(KeyOf(field));

    public static bool IsStoredInData(FieldInfo field) => !field.DeclaringType!.IsValueType && Contains(field);

    public static bool IsData(Slot slot) => slot.Field.DeclaringType == typeof(Exception) && slot.Field.Name == "_data";

    /// <summary>The data to store for an exception: its own, or a copy with the added fields that are set.</summary>
    public static object? WithFields(object? data, object exception, FieldInfo[] added)
    {
        FieldInfo[] set = Array.FindAll(added, field => field.GetValue(exception) is not null);
        if (set.Length == 0)
            return data;

        IDictionary copy = new InvalidOperationException().Data;
        foreach (DictionaryEntry entry in (IDictionary?)data ?? new Hashtable())
            copy[entry.Key] = entry.Value;

        foreach (FieldInfo field in set)
            copy[KeyOf(field)] = field.GetValue(exception);

        return copy;
    }

    /// <summary>Moves the added fields of an exception out of its data, which must have been read completely.</summary>
    public static void TakeFromData(object exception, ObjectShape shape)
    {
        IDictionary? data = (IDictionary?)Array.Find(shape.Slots, IsData)!.Field.GetValue(exception);
        foreach (FieldInfo field in shape.StoredInData)
        {
            if (data?[KeyOf(field)] is not string value)
                continue;

            field.SetValue(exception, value);
            data.Remove(KeyOf(field));
        }
    }

    private static string KeyOf(FieldInfo field) => $"{field.DeclaringType!.FullName}.{field.SourceName()}";
}
